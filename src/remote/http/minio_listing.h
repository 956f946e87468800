// Continues a listing of versions on MinIO, one folder at a time.
//
// MinIO's cursor names a cached listing. If that has expired, or its node is down, MinIO walks a limited number of keys
// from the marker. For the marker "img/1" the walk also counts "img-old/", which comes before it, and then skips keys
// or reports the end, without an error. A walk that starts in the marker's own folder counts no earlier key.
#pragma once

#include <functional>
#include <string>

#include "remote/s3_client.h"

namespace cairn::remote {

using VersionPageReader = std::function<Task<Result<ListPage>>(ListOptions)>;

bool is_minio_cursor(const std::string& cursor);
// Of ListObjectsV2.
bool is_minio_token(const std::string& token);
// `options` has such a cursor, and no delimiter. `root` is the remote's prefix.
Task<Result<ListPage>> continue_minio_listing(VersionPageReader read, std::string root, ListOptions options);

}  // namespace cairn::remote
