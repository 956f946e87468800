// Trusting exactly one certificate, whoever signed it and whatever names it has.
#pragma once

#include <expected>
#include <string>

#include "cli/outcome.h"

namespace cairn::cli {

// The hash of the public key of the first certificate in a PEM file, as libcurl takes it: "sha256//BASE64". Using the
// file as a CA bundle instead would also trust everything that the rest of its chain has signed.
std::expected<std::string, Failure> pin_of_certificate(const std::string& path);

}  // namespace cairn::cli
