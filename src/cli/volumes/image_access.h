// ImageAccess: lets qemu-img reach one volume over iSCSI, whichever hosts may use that volume otherwise.
//
// It creates a closed target with one host and a new secret. For an export it also clones the volume, so that the image
// is of one instant. Both have the same name. What a killed command leaves is removed by the next one.
#pragma once

#include <expected>
#include <string>

#include "cli/admin_client.h"
#include "cli/disk_image.h"
#include "cli/initiators.h"

namespace cairn::cli {

class ImageAccess {
 public:
  explicit ImageAccess(const AdminClient& client) : client_(client) {}
  ImageAccess(const ImageAccess&) = delete;
  ImageAccess& operator=(const ImageAccess&) = delete;
  ~ImageAccess();

  // Call one of these, once. `source` is VOLUME or VOLUME@SNAPSHOT.
  std::expected<IscsiDisk, Failure> open_volume(const std::string& volume, const HostAndPort& portal);
  std::expected<IscsiDisk, Failure> open_clone(const std::string& source, const HostAndPort& portal);

 private:
  std::expected<void, Failure> create_target(const std::string& volume);
  std::expected<IscsiDisk, Failure> attach(const std::string& volume, const HostAndPort& portal);
  void remove_abandoned();
  void remove(const std::string& name);

  const AdminClient& client_;
  std::string name_;
};

}  // namespace cairn::cli
