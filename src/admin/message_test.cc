#include "admin/message.h"

#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "base/reason.h"

namespace cairn::admin {
namespace {

TEST(ErrorResponse, NamesTheReasonIfThereIsOne) {
  const auto detail_of = [](const Error& error) {
    return nlohmann::json::parse(error_response(error).body).at("error");
  };
  EXPECT_EQ(detail_of(Error(Errc::not_found, Reason::no_bucket, "gone")).at("reason"), "no_bucket");
  EXPECT_FALSE(detail_of(Error(Errc::not_found, "gone")).contains("reason"));
}

}  // namespace
}  // namespace cairn::admin
