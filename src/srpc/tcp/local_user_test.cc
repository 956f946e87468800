#include "srpc/tcp/local_user.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fd.h"

namespace cairn::srpc::tcp {
namespace {

Address bound_address(const Fd& socket) {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;
  EXPECT_EQ(::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&storage), &size), 0);
  return Address::from(reinterpret_cast<sockaddr*>(&storage), size);
}

TEST(LocalUser, IsKnownOnlyWhileThePeerHasItsSocketOpen) {
  const Address any_port = Address::loopback(0);
  const Fd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(::bind(listener.get(), any_port.raw(), any_port.raw_size()), 0);
  ASSERT_EQ(::listen(listener.get(), 1), 0);
  const Address server = bound_address(listener);
  Fd client(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(::connect(client.get(), server.raw(), server.raw_size()), 0);
  const Address peer = bound_address(client);
  EXPECT_EQ(local_user_of(peer, server), ::geteuid());
  EXPECT_EQ(local_user_of(server, Address::loopback(1)), std::nullopt) << "a listener is no peer";
  client.reset();
  EXPECT_EQ(local_user_of(peer, server), std::nullopt);
}

}  // namespace
}  // namespace cairn::srpc::tcp
