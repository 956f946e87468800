#include "csi/settings.h"

#include <gtest/gtest.h>

namespace cairn::csi {
namespace {

TEST(CsiSettings, AnEndpointGetsItsSchemeAndPort) {
  EXPECT_EQ(*parse_admin_endpoint("a", false), "http://a:7070");
  EXPECT_EQ(*parse_admin_endpoint("[::1]", true), "https://[::1]:7070");
  EXPECT_EQ(*parse_admin_endpoint("https://a:443/", false), "https://a:443");
  for (const char* text : {"", "ftp://a", "http://a/v1", "http://user@a"})
    EXPECT_FALSE(parse_admin_endpoint(text, false));
  EXPECT_FALSE(parse_admin_endpoint("http://a", true));
}

TEST(CsiSettings, AddressesAreNumbers) {
  EXPECT_EQ(parse_nfs_server("2001:db8::1")->to_string(), "[2001:db8::1]:2049");
  EXPECT_EQ(parse_nfs_server("192.0.2.1:12049")->port(), 12049);
  EXPECT_FALSE(parse_nfs_server("nfs.example.org"));
  EXPECT_EQ(make_node_handle("a", "192.0.2.1")->to_string(), "a@192.0.2.1");
  EXPECT_FALSE(make_node_handle(std::string(250, 'a'), "192.0.2.1"));
}

}  // namespace
}  // namespace cairn::csi
