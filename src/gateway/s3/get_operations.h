// What reads objects: GetObject, HeadObject, GetObjectAttributes.
#pragma once

#include "gateway/objects/entity.h"
#include "gateway/s3/call.h"

namespace cairn::s3 {

Answer get_object(Call& call);
Answer head_object(Call& call);
Answer get_attributes(Call& call);

// The call's object, if the requester may read it and has its key.
Answer head_for_reading(Call& call, objects::Entity& entity);

}  // namespace cairn::s3
