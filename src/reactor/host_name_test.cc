#include "reactor/host_name.h"

#include <gtest/gtest.h>

namespace cairn {
namespace {

Result<std::vector<Address>> look_up_in_table(const std::string& host) {
  if (host != "node1") return Error(Errc::not_found);
  return std::vector{*Address::parse("127.0.1.1", 0), *Address::parse("2001:db8::1", 0),
                     *Address::parse("192.0.2.9", 0), *Address::parse("192.0.2.1", 0)};
}

TEST(HostName, IsNeverAMistypedAddress) {
  for (const char* name : {"a", "node-1.example.org", "example.org.", "3a", "my_node"})
    EXPECT_TRUE(is_host_name(name)) << name;
  for (const char* text : {"", ".", "10.1", "192.0.2.300", "::1", "a..b", "-a", "a b", "a:1", "http://a"})
    EXPECT_FALSE(is_host_name(text)) << text;
  EXPECT_FALSE(is_host_name(std::string(64, 'a')));
}

TEST(HostName, HasAPortOrGetsTheDefault) {
  EXPECT_EQ(HostAndPort::parse("node1:7400")->host, "node1");
  EXPECT_EQ(HostAndPort::parse("[::1]:7400", 1)->port, 7400);
  EXPECT_EQ(HostAndPort::parse("::1", 9)->port, 9);
  for (const char* text : {"node1", "node1:", "node1:65536", ":1", "::1", "a b:1"})
    EXPECT_FALSE(HostAndPort::parse(text)) << text;
}

TEST(HostName, ResolvesToAnAddressThatOthersCanReach) {
  EXPECT_EQ(resolve_host("node1", 7, &look_up_in_table)->to_string(), "192.0.2.1:7");
  EXPECT_EQ(resolve_host("localhost", 7, &look_up_in_table)->to_string(), "127.0.0.1:7");
  EXPECT_EQ(resolve_host("node2", 7, &look_up_in_table).code(), Errc::not_found);
  EXPECT_EQ(resolve_host("10.1", 7, &look_up_in_table).code(), Errc::invalid_argument);
}

}  // namespace
}  // namespace cairn
