#include "access/action.h"

#include <array>

namespace cairn::access {
namespace {

constexpr std::array<ActionInfo, kActions> kActionTable = {{
#define CAIRN_ACTION(action, name, rule, level) {name, Rule::rule, AccountLevel::level},
#include "access/actions.inc"
#undef CAIRN_ACTION
}};

constexpr std::string_view kForeignActions[] = {"s3:GetObjectTorrent",
                                                "s3:GetObjectVersionTorrent",
                                                "s3:GetObjectVersionForReplication",
                                                "s3:HeadBucket",
                                                "s3:ListenBucketNotification",
                                                "s3:ListenNotification",
                                                "s3:RestoreObject",
                                                "s3:ReplicateTags",
                                                "s3:ObjectOwnerOverrideToBucketOwner",
                                                "s3:PutAccelerateConfiguration",
                                                "s3:PutBucketLogging",
                                                "s3:PutBucketRequestPayment",
                                                "s3:PutBucketWebsite",
                                                "s3:DeleteBucketWebsite",
                                                "s3:GetAnalyticsConfiguration",
                                                "s3:PutAnalyticsConfiguration",
                                                "s3:GetInventoryConfiguration",
                                                "s3:PutInventoryConfiguration",
                                                "s3:GetMetricsConfiguration",
                                                "s3:PutMetricsConfiguration",
                                                "s3:GetIntelligentTieringConfiguration",
                                                "s3:PutIntelligentTieringConfiguration"};

}  // namespace

const ActionInfo& action_info(Action action) { return kActionTable[static_cast<size_t>(action)]; }

std::span<const std::string_view> foreign_action_names() { return kForeignActions; }

}  // namespace cairn::access
