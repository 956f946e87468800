// Handlers: libfuse's callbacks. Each copies what it has been lent, and starts a handler, which replies when it has
// ended.
#pragma once

#include <tuple>
#include <utility>

#include "gateway/fuse/attribute_handlers.h"
#include "gateway/fuse/data_handlers.h"
#include "gateway/fuse/libfuse.h"
#include "gateway/fuse/mount_state.h"
#include "gateway/fuse/name_handlers.h"
#include "gateway/fuse/range_handlers.h"

namespace cairn::fuse {

class Handlers {
 public:
  Handlers(mem::Pool& pool, file::FileClient& files, Notifier& notifier, Id128 file_system, bool smb, bool write_back)
      : mount_(pool, files, notifier, file_system, smb, write_back), data_(mount_, names_, notifier) {}

  // Their user data is a Handlers.
  static fuse_lowlevel_ops operations();

  MountState& state() { return mount_; }

 private:
  static Handlers& of(fuse_req_t request) { return *static_cast<Handlers*>(::fuse_req_userdata(request)); }
  template <typename Part>
  Part& part() {
    return std::get<Part&>(std::tie(mount_, names_, attributes_, data_, ranges_));
  }
  template <typename Method, typename Part, typename... Arguments>
  static void start(fuse_req_t request, Method Part::* method, Arguments... arguments) {
    of(request).mount_.requests.spawn(method, &of(request).part<Part>(), request, std::move(arguments)...);
  }
  static void add_name_operations(fuse_lowlevel_ops& table);
  static void add_attribute_operations(fuse_lowlevel_ops& table);
  static void add_data_operations(fuse_lowlevel_ops& table);
  static void add_range_operations(fuse_lowlevel_ops& table);

  MountState mount_;
  NameHandlers names_{mount_};
  AttributeHandlers attributes_{mount_};
  DataHandlers data_;
  RangeHandlers ranges_{mount_};
};

}  // namespace cairn::fuse
