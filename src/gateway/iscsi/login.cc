#include "gateway/iscsi/login.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>
#include <span>
#include <utility>
#include "base/sha256.h"
#include "gateway/iscsi/text.h"

namespace cairn::iscsi {
namespace {

constexpr uint8_t kTransit = 0x80;
constexpr uint8_t kContinue = 0x40;
constexpr uint8_t kSecurity = 0;
constexpr uint8_t kOperational = 1;
constexpr uint8_t kFullFeature = 3;
// What an initiator takes during the login, whatever it declares (RFC 7143 section 6.3).
constexpr size_t kLoginSegment = 8192;

std::optional<std::string_view> find(const std::vector<KeyValue>& pairs, std::string_view key) {
  const auto at = std::ranges::find(pairs, key, &KeyValue::key);
  return at == pairs.end() ? std::nullopt : std::optional(at->value);
}

bool list_has(std::string_view list, std::string_view wanted) {
  return std::ranges::any_of(std::views::split(list, ','),
                             [wanted](auto one) { return std::string_view(one) == wanted; });
}

// Keys that say who is who; they may come in either stage.
bool is_identity(std::string_view key) {
  constexpr std::array kKeys = {"InitiatorName", "InitiatorAlias", "TargetName", "SessionType"};
  return std::ranges::find(kKeys, key) != kKeys.end();
}

}  // namespace

Login::Answer Login::receive(const LoginPdu& request, std::string_view text) {
  request_ = request;
  Answer answer;
  const Outcome failure = take(request, text, answer);
  return complete(std::move(answer), failure);
}

std::optional<Login::Answer> Login::interrupt() const {
  if (!request_) return std::nullopt;
  return complete({}, Failure{LoginStatus::invalid_during_login, "the PDU is not a login request"});
}

Login::Answer Login::complete(Answer answer, const Outcome& failure) const {
  answer.pdu.opcode = static_cast<uint8_t>(Opcode::login_response);
  answer.pdu.isid = request_->isid;
  answer.pdu.tsih = request_->tsih;
  answer.pdu.task_tag = request_->task_tag;
  if (failure) {
    answer.pdu.flags = 0;  // the stages are reserved in a refusal (RFC 7143 section 6.3.1)
    answer.pdu.status_class = static_cast<uint8_t>(static_cast<uint16_t>(failure->status) >> 8);
    answer.pdu.status_detail = static_cast<uint8_t>(failure->status);
    answer.text.clear();
    answer.failed = true;
    answer.why = failure->why;
  }
  return answer;
}

Login::Outcome Login::take(const LoginPdu& request, std::string_view text, Answer& answer) {
  if (request.version_min != 0)
    return Failure{LoginStatus::unsupported_version, "the initiator requested an unsupported iSCSI version"};
  const uint8_t current = request.flags >> 2 & 3;
  const uint8_t next = request.flags & 3;
  const bool transit = (request.flags & kTransit) != 0;
  if (!identified_ && pending_.empty()) stage_ = current;
  if (current != stage_ || current > kOperational) {
    return Failure{LoginStatus::initiator_error, "the login request is for the wrong stage"};
  }
  if (pending_.size() + text.size() > kMaxText)
    return Failure{LoginStatus::initiator_error, "the text parameters are too long"};
  pending_.append(text);
  answer.pdu.flags = static_cast<uint8_t>(current << 2);
  if ((request.flags & kContinue) != 0) {
    if (transit)
      return Failure{LoginStatus::initiator_error, "the login request has both the transit and the continue bit"};
    return std::nullopt;
  }
  if (transit && (next <= current || next == 2)) {
    return Failure{LoginStatus::initiator_error, "invalid login stage transition"};
  }
  const std::string whole = std::exchange(pending_, {});
  const auto pairs = parse_text(whole);
  if (!pairs) return Failure{LoginStatus::initiator_error, "malformed text parameters"};
  if (!identified_) {
    if (auto failure = identify(*pairs, request)) return failure;
  }
  auto failure = current == kSecurity ? take_security(*pairs, answer.text) : take_operational(*pairs, answer.text);
  if (failure) return failure;
  if (answer.text.size() > kLoginSegment) return Failure{LoginStatus::initiator_error, "too many unknown keys"};
  const bool proven = host_ == nullptr || host_->secret.empty() || proof_ == Proof::done;
  if (!transit || (current == kSecurity && !proven)) return std::nullopt;
  if (!proven) return Failure{LoginStatus::authentication_failed, "the initiator skipped the required authentication"};
  answer.pdu.flags = static_cast<uint8_t>(kTransit | current << 2 | next);
  stage_ = next;
  answer.done = next == kFullFeature;
  return std::nullopt;
}

Login::Outcome Login::identify(const std::vector<KeyValue>& pairs, const LoginPdu& request) {
  // A session ends with its one connection, so none can be joined. This status makes the initiator begin a new one.
  if (request.tsih != 0)
    return Failure{LoginStatus::no_session,
                   "the initiator tried to continue an earlier session, which is not supported"};
  const auto initiator = find(pairs, "InitiatorName");
  if (!initiator || initiator->empty() || initiator->size() > 223) {
    return Failure{LoginStatus::missing_parameter, "InitiatorName is missing"};
  }
  parameters_.initiator = *initiator;
  parameters_.alias = find(pairs, "InitiatorAlias").value_or("");
  parameters_.isid = request.isid;
  parameters_.cid = request.cid;
  const std::string_view type = find(pairs, "SessionType").value_or("Normal");
  if (type != "Normal" && type != "Discovery") return Failure{LoginStatus::session_type, "unknown SessionType"};
  parameters_.discovery = type == "Discovery";
  identified_ = true;
  if (parameters_.discovery) return std::nullopt;

  const auto name = find(pairs, "TargetName");
  if (!name) return Failure{LoginStatus::missing_parameter, "TargetName is missing"};
  parameters_.target = *name;
  const auto& targets = exports_.targets();
  const auto at = std::ranges::find_if(targets, [&](const auto& one) { return one.second->has_iqn(*name); });
  if (at == targets.end()) return Failure{LoginStatus::not_found, fmt::format("there is no target {}", *name)};
  target_ = at->second;
  named_target_ = std::exchange(parameters_.target, target_->iqn());
  if (!target_->admits(*initiator, parameters_.from)) {
    return Failure{LoginStatus::not_allowed, target_->refusal(*initiator, parameters_.from)};
  }
  host_ = target_->find_host(*initiator);
  return std::nullopt;
}

Login::Outcome Login::take_security(const std::vector<KeyValue>& pairs, std::string& text) {
  for (const KeyValue& pair : pairs) {
    if (!is_known_key(pair.key)) append_text(text, pair.key, "NotUnderstood");
  }
  const bool wants_proof = host_ != nullptr && !host_->secret.empty();
  if (proof_ == Proof::not_asked && wants_proof) proof_ = Proof::wants_method;
  if (const auto methods = find(pairs, "AuthMethod"); methods && proof_ <= Proof::wants_method) {
    const std::string_view ours = wants_proof ? "CHAP" : "None";
    if (!list_has(*methods, ours)) {
      return Failure{LoginStatus::authentication_failed,
                     wants_proof ? "the host has a secret configured, but the initiator doesn't offer CHAP"
                                 : "the initiator requires CHAP, but the host has no secret configured"};
    }
    append_text(text, "AuthMethod", ours);
    if (wants_proof) proof_ = Proof::wants_digest;
  }
  declare_portal_group(text);
  if (const auto digests = find(pairs, "CHAP_A")) {
    if (proof_ != Proof::wants_digest)
      return Failure{LoginStatus::initiator_error, "the CHAP messages are out of order"};
    const auto digest = choose_digest(*digests);
    if (!digest) return Failure{LoginStatus::authentication_failed, "none of the offered CHAP algorithms is supported"};
    digest_ = *digest;
    chap_id_ = static_cast<uint8_t>(secrets_.next());
    challenge_.resize(kChallengeBytes);
    secrets_.fill(std::as_writable_bytes(std::span(challenge_)));
    append_text(text, "CHAP_A", std::to_string(static_cast<unsigned>(digest_)));
    append_text(text, "CHAP_I", std::to_string(chap_id_));
    append_text(text, "CHAP_C", hex_constant(challenge_));
    proof_ = Proof::wants_response;
    return std::nullopt;
  }
  if (find(pairs, "CHAP_R")) return check_response(pairs, text);
  if (proof_ == Proof::wants_response && (find(pairs, "CHAP_N") || find(pairs, "CHAP_C"))) {
    return Failure{LoginStatus::missing_parameter, "the CHAP response (CHAP_R) is missing"};
  }
  return std::nullopt;
}

void Login::declare_portal_group(std::string& text) {
  if (parameters_.discovery || std::exchange(told_group_, true)) return;
  append_text(text, "TargetPortalGroupTag", std::to_string(portal_group_));
}

Login::Outcome Login::check_response(const std::vector<KeyValue>& pairs, std::string& text) {
  if (proof_ != Proof::wants_response)
    return Failure{LoginStatus::initiator_error, "the CHAP messages are out of order"};
  const auto response = parse_binary(*find(pairs, "CHAP_R"));
  if (!response || !equal_secret(*response, chap_response(digest_, chap_id_, host_->secret, challenge_))) {
    return Failure{LoginStatus::authentication_failed, "the CHAP secret is wrong"};
  }
  // What we prove to one connection would let another in (RFC 7143 section 9.2.1).
  if (host_->secret == host_->target_secret) {
    return Failure{LoginStatus::authentication_failed, "the host secret and the target secret are identical"};
  }
  proof_ = Proof::done;
  const auto their_challenge = find(pairs, "CHAP_C");
  if (!their_challenge) {
    if (host_->target_secret.empty()) return std::nullopt;
    return Failure{LoginStatus::authentication_failed,
                   "the host has a target secret configured, but the initiator doesn't request mutual CHAP"};
  }
  const auto id = parse_number(find(pairs, "CHAP_I").value_or(""));
  const auto challenge = parse_binary(*their_challenge);
  if (!id || *id > 255 || !challenge || challenge->empty() || challenge->size() > 1024) {
    return Failure{LoginStatus::initiator_error, "the CHAP challenge is malformed"};
  }
  // Who sends our own challenge back wants us to answer it for him (RFC 7143 section 9.2.1).
  if (*challenge == challenge_)
    return Failure{LoginStatus::authentication_failed, "the initiator reflected the target's CHAP challenge"};
  if (host_->target_secret.empty()) {
    return Failure{LoginStatus::authentication_failed,
                   "the initiator requests mutual CHAP, but the host has no target secret configured"};
  }
  append_text(text, "CHAP_N", named_target_);
  const auto proof = chap_response(digest_, static_cast<uint8_t>(*id), host_->target_secret, *challenge);
  append_text(text, "CHAP_R", hex_constant(proof));
  return std::nullopt;
}

Login::Outcome Login::take_operational(const std::vector<KeyValue>& pairs, std::string& text) {
  bool owes_first_burst = false;
  for (const KeyValue& pair : pairs) {
    // Names may be told again, although they shouldn't: libiscsi does in each stage. The first ones count.
    if (is_identity(pair.key) || pair.key == "AuthMethod") continue;
    std::string ours;
    const Negotiated outcome = negotiate(pair.key, pair.value, parameters_, ours);
    if (outcome == Negotiated::unknown) {
      append_text(text, pair.key, is_known_key(pair.key) ? "Reject" : "NotUnderstood");
      continue;
    }
    if (std::ranges::find(negotiated_, pair.key) != negotiated_.end()) {
      return Failure{LoginStatus::initiator_error, fmt::format("the initiator negotiated {} twice", pair.key)};
    }
    negotiated_.emplace_back(pair.key);
    if (outcome == Negotiated::invalid) {
      append_text(text, pair.key, "Reject");
    } else if (pair.key == "FirstBurstLength") {
      owes_first_burst = true;
    } else if (!ours.empty()) {
      append_text(text, pair.key, ours);
    }
  }
  // Last, since it is bounded by a key that may come behind it (RFC 7143 section 13.14).
  parameters_.first_burst = std::min(parameters_.first_burst, parameters_.max_burst);
  if (owes_first_burst) append_text(text, "FirstBurstLength", std::to_string(parameters_.first_burst));
  if (!std::exchange(told_segment_, true)) {
    append_text(text, "MaxRecvDataSegmentLength", std::to_string(kOurSegment));
  }
  declare_portal_group(text);
  return std::nullopt;
}

}  // namespace cairn::iscsi
