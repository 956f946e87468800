#include "node/network/listen_error.h"

#include <gtest/gtest.h>

#include <cerrno>

namespace cairn::node {
namespace {

TEST(ListenError, ALackOfResourcesIsNotBlamedOnAnotherProcess) {
  const Address any_port = *Address::parse("127.0.0.1:0");
  for (const int number : {EMFILE, ENFILE, ENOMEM}) {
    const Error cause = error_from_errno(number, "socket");
    EXPECT_TRUE(listen_error(cause, Service::s3, any_port).message().contains(cause.message()));
  }
}

}  // namespace
}  // namespace cairn::node
