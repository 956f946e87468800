#include "base/local_user.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/fd.h"

namespace cairn {
namespace {

TEST(LocalUser, IsKnownOnlyWhileTheOtherSocketIsOpen) {
  sockaddr_in address{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  auto* name = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  Fd listener(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(::bind(listener.get(), name, size), 0);
  ASSERT_EQ(::listen(listener.get(), 1), 0);
  ASSERT_EQ(::getsockname(listener.get(), name, &size), 0);
  Fd client(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(::connect(client.get(), name, size), 0);
  EXPECT_EQ(listening_user(client.get()), ::geteuid());

  const Fd accepted(::accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
  EXPECT_EQ(peer_user(accepted.get()), ::geteuid());
  listener.reset();
  EXPECT_EQ(listening_user(client.get()), std::nullopt);
  client.reset();
  EXPECT_EQ(peer_user(accepted.get()), std::nullopt);
}

TEST(LocalUser, AnUnknownOneIsNotTrusted) {
  EXPECT_TRUE(is_root_or_self(0));
  EXPECT_TRUE(is_root_or_self(::geteuid()));
  EXPECT_FALSE(is_root_or_self(::geteuid() + 1));
  EXPECT_FALSE(is_root_or_self(std::nullopt));
}

}  // namespace
}  // namespace cairn
