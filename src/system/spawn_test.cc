#include "system/spawn.h"

#include <gtest/gtest.h>

#include <cerrno>
#include <csignal>
#include <utility>

namespace cairn::system {
namespace {

int exit_code_of_script(const char* script, SpawnOptions options = {}) {
  return wait_for_exit(spawn({"sh", "-c", script}, std::move(options)).value());
}

TEST(Spawn, ReportsTheEndAsAShellDoes) {
  EXPECT_EQ(exit_code_of_script("exit 7"), 7);
  EXPECT_EQ(exit_code_of_script("kill -KILL $$"), 128 + SIGKILL);
}

TEST(Spawn, ReplacesTheEnvironment) {
  EXPECT_EQ(exit_code_of_script("exit $CODE$HOME", {.environment = std::vector<std::string>{"CODE=5"}}), 5);
}

TEST(Spawn, ReportsAMissingProgram) {
  EXPECT_EQ(spawn({"cairn-no-such-program"}, {}).error(), ENOENT);
  EXPECT_FALSE(find_program("cairn-no-such-program"));
  EXPECT_TRUE(find_program("sh"));
}

}  // namespace
}  // namespace cairn::system
