// The handlers for file systems and floating addresses. Internal to admin/.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask list_addresses(const ObjectCall& call);
JsonTask add_address(const ObjectCall& call);
JsonTask remove_address(const ObjectCall& call);

JsonTask list_file_systems(const ObjectCall& call);
JsonTask create_file_system(const ObjectCall& call);
JsonTask show_file_system(const ObjectCall& call);
JsonTask update_file_system(const ObjectCall& call);
JsonTask delete_file_system(const ObjectCall& call);
JsonTask set_file_system_quota(const ObjectCall& call);
JsonTask allow_network(const ObjectCall& call);
JsonTask revoke_network(const ObjectCall& call);
JsonTask delete_file_snapshot(const ObjectCall& call);
JsonTask create_file_snapshot(const ObjectCall& call);
JsonTask copy_file_snapshot(const ObjectCall& call);

JsonTask list_nlm_clients(const ObjectCall& call);
JsonTask release_nlm_client(const ObjectCall& call);

}  // namespace cairn::admin
