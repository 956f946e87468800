// Labels as members of requests and responses.
#pragma once

#include <nlohmann/json.hpp>

#include "base/resource_labels.h"
#include "base/status.h"

namespace cairn::admin {

// Applies the body's member "labels": a string sets a label, null removes it, and the others stay.
Result<ResourceLabels> revise_labels(ResourceLabels labels, const nlohmann::json& body);
// Adds the member "labels", unless there are none.
void add_labels(nlohmann::json& resource, const ResourceLabels& labels);
bool includes_labels(const ResourceLabels& all, const ResourceLabels& some);

}  // namespace cairn::admin
