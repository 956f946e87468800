// File attributes (RFC 8881 section 5). Owners are numbers.
#pragma once

#include <cstdint>

#include "file/nfs4_acl.h"
#include "file/types.h"
#include "gateway/nfs/export_table.h"
#include "gateway/nfs/v4/arguments.h"
#include "gateway/nfs/v4/wire.h"

namespace cairn::nfs::v4 {

struct AttributeSource {
  const Grant& grant;
  file::Node node;
  const file::Attributes& file;
  const file::Usage& usage;  // if needs_usage()
  uint32_t lease_seconds = 0;
  uint32_t minor_version = 0;
  const file::Aces* acl = nullptr;  // null: it is left out
};

// Errors: inval, for those that can only be set.
Done check_readable(const Bitmap& wanted);
bool needs_usage(const Bitmap& wanted);
bool has_acl(const Bitmap& mask);

// fattr4, with those of the wanted attributes that are supported.
void write_attributes(XdrWriter& out, const Bitmap& wanted, const AttributeSource& source);
// For an entry of a listing whose attributes can't be had. False: the client has not asked for errors of single
// entries.
bool write_attribute_error(XdrWriter& out, const Bitmap& wanted, Code error);
// For VERIFY. Errors: attrnotsupp, inval.
Outcome<bool> has_attributes(const AttributeSource& source, const PackedAttributes& expected);

// Without `acl`, that attribute is not supported. Errors: attrnotsupp, inval, badowner, badxdr.
Outcome<file::AttributeChanges> read_changes(const PackedAttributes& packed, uint32_t minor_version,
                                             file::Aces* acl = nullptr);
// Only a create may have one.
bool has_umask(const Bitmap& mask);
// Of the attributes in `mask`, the size alone.
Bitmap only_size(const Bitmap& mask);

// change_info4
void write_change(XdrWriter& out, const file::Transition& transition);

}  // namespace cairn::nfs::v4
