// Login: how a connection becomes a session (RFC 7143 chapter 6). A pure state machine: requests in, responses out.
//
//        security ─────────────────────► operational ──────────► full feature
//    AuthMethod, CHAP_A ─► CHAP_C ─► CHAP_R    every key of parameters.cc
//
// The initiator proposes each transition and we agree as soon as nothing is missing. A target whose hosts have secrets
// lets nobody past the security stage without proof.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "block/exports.h"
#include "gateway/iscsi/chap.h"
#include "gateway/iscsi/parameters.h"
#include "gateway/iscsi/pdu.h"
#include "gateway/iscsi/text.h"

namespace cairn::iscsi {

// Class and detail (RFC 7143 section 11.13.5).
enum class LoginStatus : uint16_t {
  success = 0x0000,
  initiator_error = 0x0200,
  authentication_failed = 0x0201,
  not_allowed = 0x0202,
  not_found = 0x0203,
  unsupported_version = 0x0205,
  missing_parameter = 0x0207,
  session_type = 0x0209,
  no_session = 0x020a,
  invalid_during_login = 0x020b,
  target_error = 0x0300,
  unavailable = 0x0301,
  out_of_resources = 0x0302,
};

class Login {
 public:
  // `secrets`: fit for secrets. `portal_group` is this target port's number.
  Login(const block::Exports& exports, Rng& secrets, block::Origin from, uint16_t portal_group)
      : exports_(exports), secrets_(secrets), portal_group_(portal_group) {
    parameters_.from = from;
  }

  struct Answer {
    LoginResponsePdu pdu{};
    std::string text{};
    bool done = false;  // full feature phase from here on
    bool failed = false;
    std::string why{};  // for the log, when failed
  };
  Answer receive(const LoginPdu& request, std::string_view text);
  // Another kind of PDU has come. None: the login has not begun, and no answer is due (RFC 7143 section 4.2.4).
  std::optional<Answer> interrupt() const;

  bool has_begun() const { return request_.has_value(); }

  const SessionParameters& parameters() const { return parameters_; }
  // After a normal session's login.
  const std::shared_ptr<const block::Target>& target() const { return target_; }

 private:
  enum class Proof : uint8_t { not_asked, wants_method, wants_digest, wants_response, done };

  struct Failure {
    LoginStatus status;
    std::string why;
  };
  using Outcome = std::optional<Failure>;

  Answer complete(Answer answer, const Outcome& failure) const;
  Outcome take(const LoginPdu& request, std::string_view text, Answer& answer);
  Outcome identify(const std::vector<KeyValue>& pairs, const LoginPdu& request);
  Outcome take_security(const std::vector<KeyValue>& pairs, std::string& text);
  void declare_portal_group(std::string& text);
  Outcome check_response(const std::vector<KeyValue>& pairs, std::string& text);
  Outcome take_operational(const std::vector<KeyValue>& pairs, std::string& text);

  const block::Exports& exports_;
  Rng& secrets_;
  uint16_t portal_group_;
  SessionParameters parameters_;
  std::shared_ptr<const block::Target> target_;
  std::string named_target_;                // as the initiator calls it, which it expects as our name in mutual CHAP
  const block::HostEntry* host_ = nullptr;  // of target_
  std::optional<LoginPdu> request_;         // the last one
  bool identified_ = false;
  bool told_group_ = false;
  bool told_segment_ = false;
  uint8_t stage_ = 0;
  std::string pending_;                  // text that goes on in the next request
  std::vector<std::string> negotiated_;  // operational keys that we know
  Proof proof_ = Proof::not_asked;
  ChapDigest digest_ = ChapDigest::md5;
  uint8_t chap_id_ = 0;
  std::string challenge_;
};

}  // namespace cairn::iscsi
