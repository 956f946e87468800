#include "cluster/rotation/rotation.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "base/hex.h"

namespace cairn::cluster {
namespace {

Rotation rotation_to(char digit, RotationPhase phase) {
  return {.phase = phase,
          .generation = 7,
          .cluster_key = *srpc::SharedKey::parse(std::string(64, digit)),
          .admin_token = std::string(32, digit),
          .authority = {std::string(1, digit), std::string(1, digit)}};
}

TEST(KeyRotationTest, NoRepeatedPhaseBringsAnOldSecretBack) {
  using enum RotationPhase;
  std::vector<srpc::SharedKey> keys{rotation_to('a', finished).cluster_key};
  Certificate authority{"a", "a"};
  std::string history;
  for (const RotationPhase phase : {prepared, added, added, switched, added, switched, retired, added, switched}) {
    const Rotation step =
        RotationMessage::decode(RotationMessage{.rotation = rotation_to('b', phase)}.encode())->rotation.value();
    keys = step.keys_after(keys);
    authority = step.authority_after(authority);
    std::string digits;
    for (const srpc::SharedKey& key : keys) digits += to_hex(key.bytes()).front();
    EXPECT_EQ(authority.certificate, digits);
    EXPECT_EQ(authority.key, digits.substr(0, 1));
    history += digits + " ";
  }
  EXPECT_EQ(history, "a ab ab ba ba ba b b b ");
}

TEST(KeyRotationTest, APhaseIsRepeatedUntilAllNodesHaveIt) {
  using enum RotationPhase;
  const auto next = [](const std::optional<Rotation>& first, const std::optional<Rotation>& second) -> std::string {
    const std::vector<std::optional<Rotation>> completed{first, second};
    const auto step = next_rotation_step(completed);
    if (!step) return "conflict";
    return step->has_value() ? std::string(phase_name((*step)->phase)) : "none";
  };
  EXPECT_EQ(next(std::nullopt, std::nullopt), "none");
  EXPECT_EQ(next(rotation_to('b', prepared), std::nullopt), "prepared");
  EXPECT_EQ(next(rotation_to('b', added), rotation_to('b', switched)), "switched");
  EXPECT_EQ(next(rotation_to('b', switched), rotation_to('b', switched)), "retired");
  EXPECT_EQ(next(std::nullopt, rotation_to('b', retired)), "retired");
  EXPECT_EQ(next(rotation_to('b', retired), rotation_to('b', retired)), "finished");
  EXPECT_EQ(next(rotation_to('b', prepared), rotation_to('c', added)), "conflict");
}

TEST(KeyRotationTest, AFreshRotationFollowsAChangeOfNodesOrAReplay) {
  using Records = std::vector<std::optional<Rotation>>;
  Rotation step = rotation_to('b', RotationPhase::prepared);
  step.participants = "xy";
  EXPECT_FALSE(needs_fresh_rotation(Records{step, std::nullopt}, "xy"));
  EXPECT_TRUE(needs_fresh_rotation(Records{step}, "x"));
  step.phase = RotationPhase::switched;
  EXPECT_FALSE(needs_fresh_rotation(Records{step, step}, "xy"));
  EXPECT_TRUE(needs_fresh_rotation(Records{step, std::nullopt}, "xy"));
}

}  // namespace
}  // namespace cairn::cluster
