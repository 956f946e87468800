// Our records against OpenSSL's own record layer, in each version and cipher.
#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "srpc/testing/byte_pipe.h"
#include "srpc/tls/tls_session.h"

namespace cairn::srpc::tls {
namespace {

using srpc::testing::text_of_size;
using How = stream::Moved::How;

struct Suite {
  int version;
  const char* name;
};

void add_certificate(SSL_CTX* settings) {
  EVP_PKEY* const key = EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256");
  X509* const certificate = X509_new();
  X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
  X509_gmtime_adj(X509_getm_notAfter(certificate), 3600);
  X509_set_pubkey(certificate, key);
  ASSERT_GT(X509_sign(certificate, key, EVP_sha256()), 0);
  ASSERT_EQ(SSL_CTX_use_cert_and_key(settings, certificate, key, nullptr, 1), 1);
  X509_free(certificate);
  EVP_PKEY_free(key);
}

class AgainstOpenSsl : public ::testing::TestWithParam<Suite> {
 protected:
  AgainstOpenSsl() {
    add_certificate(own_settings.get());
    add_certificate(peer_settings.get());
    SSL_CTX_set_max_proto_version(peer_settings.get(), GetParam().version);
    (tls13() ? SSL_CTX_set_ciphersuites : SSL_CTX_set_cipher_list)(peer_settings.get(), GetParam().name);
  }
  static bool tls13() { return GetParam().version == TLS1_3_VERSION; }

  void connect(Side side = Side::server, SSL_SESSION* resumed = nullptr) {
    own.emplace(std::make_unique<Handshake>(own_settings.get(), side), Tls::required, nullptr);
    peer.reset(SSL_new(peer_settings.get()));
    SSL_set_bio(peer.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    side == Side::server ? SSL_set_connect_state(peer.get()) : SSL_set_accept_state(peer.get());
    if (resumed != nullptr) SSL_set_session(peer.get(), resumed);
    for (int flight = 0; flight < 3; ++flight) {
      (void)SSL_do_handshake(peer.get());
      ASSERT_EQ(read(sent_by_peer()), "");
      ASSERT_EQ(read_by_peer(), "");
    }
    ASSERT_EQ(own->cipher(), GetParam().name);
  }

  std::string sent_by_peer(std::string_view text = {}) const {
    size_t written = 0;
    if (!text.empty()) EXPECT_EQ(SSL_write_ex(peer.get(), text.data(), text.size(), &written), 1);
    std::string bytes(BIO_ctrl_pending(SSL_get_wbio(peer.get())), '\0');
    (void)BIO_read(SSL_get_wbio(peer.get()), bytes.data(), static_cast<int>(bytes.size()));
    return bytes;
  }

  // All data of `bytes`, which arrive in pieces, by reads of `size` into three vectors.
  std::string read(std::string_view bytes, size_t piece = 100'000, size_t size = 40'000) {
    std::string text;
    std::string into(size, '\0');
    for (;;) {
      const std::array<iovec, 3> vectors{{{into.data(), size / 3}, {nullptr, 0}, {&into[size / 3], size - size / 3}}};
      VectorCursor cursor(vectors);
      state = own->read(cursor);
      text.append(into, 0, size - cursor.left());
      if (state.how == How::some) continue;
      if (state.how != How::would_block || bytes.empty()) return text;
      const std::span room = own->input_room(size);
      const size_t taken = bytes.copy(reinterpret_cast<char*>(room.data()), std::min(piece, room.size()));
      bytes.remove_prefix(taken);
      own->received({How::some, taken});
    }
  }

  void write(std::string text, size_t slice = 4097) {
    for (size_t done = 0; done < text.size();) {
      std::vector<iovec> vectors;
      for (size_t at = done; at < text.size(); at += slice)
        vectors.push_back({&text[at], std::min(slice, text.size() - at)});
      const stream::Moved written = own->write(vectors);
      ASSERT_EQ(written.how, How::some) << written.error;
      done += written.bytes;
    }
  }

  std::string read_by_peer() {
    ByteQueue& output = own->output();
    (void)BIO_write(SSL_get_rbio(peer.get()), output.bytes().data(), static_cast<int>(output.size()));
    output.drop(output.size());
    std::string text;
    std::array<char, 4096> part{};
    for (size_t size = 0; SSL_read_ex(peer.get(), part.data(), part.size(), &size) == 1;)
      text.append(part.data(), size);
    return text;
  }

  void talk(size_t size) {
    const std::string text = text_of_size(size, 1);
    EXPECT_TRUE(read(sent_by_peer(text)) == text) << state.error;
    write(text);
    EXPECT_TRUE(read_by_peer() == text) << take_openssl_error();
  }

  std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> own_settings{Handshake::make_settings(TLS_method()), &SSL_CTX_free};
  std::unique_ptr<SSL_CTX, void (*)(SSL_CTX*)> peer_settings{SSL_CTX_new(TLS_method()), &SSL_CTX_free};
  std::unique_ptr<SSL, void (*)(SSL*)> peer{nullptr, &SSL_free};
  std::optional<TlsSession> own;
  stream::Moved state;
};

// Either server sends session tickets first, under the keys of the data.
TEST_P(AgainstOpenSsl, CarriesAnySizeInEitherRole) {
  for (const Side side : {Side::server, Side::client}) {
    connect(side);
    for (const size_t size : {1, 15, 511, 512, 16383, 16384, 16385, 278'528, 278'529, 1'000'000}) talk(size);
  }
}

TEST_P(AgainstOpenSsl, TakesInputInAnyPiecesIntoAnyVectors) {
  connect();
  const std::string text = text_of_size(50'000, 2);
  for (const size_t piece : {1, 5, 1500, 16'406, 100'000}) {
    for (const size_t size : {1, 100, 16'383, 16'384, 16'385, 100'000})
      EXPECT_TRUE(read(sent_by_peer(text), piece, size) == text) << piece << ", " << size;
  }
}

TEST_P(AgainstOpenSsl, FillsRecordsAcrossSlices) {
  connect();
  write(std::string(1, 'x'));
  const size_t overhead = own->output().size() - 1;
  (void)read_by_peer();
  write(std::string(4 * kMaxContentBytes, 'x'), 100);
  EXPECT_EQ(own->output().size(), 4 * (kMaxContentBytes + overhead));
}

TEST_P(AgainstOpenSsl, ResumesASession) {
  connect();
  SSL_set_shutdown(peer.get(), SSL_SENT_SHUTDOWN);
  SSL_SESSION* const session = SSL_get1_session(peer.get());
  connect(Side::server, session);
  SSL_SESSION_free(session);
  EXPECT_EQ(SSL_session_reused(peer.get()), 1);
  talk(1000);
}

TEST_P(AgainstOpenSsl, KeepsToTheClientsRecordSize) {
  SSL_CTX_set_tlsext_max_fragment_length(peer_settings.get(), TLSEXT_max_fragment_length_512);
  connect();
  talk(5000);
}

TEST_P(AgainstOpenSsl, StripsPaddingAlsoFromKeyUpdates) {
  SSL_CTX_set_block_padding(peer_settings.get(), 4096);
  SSL_CTX_set_record_padding_callback(peer_settings.get(), [](SSL*, int, size_t size, void*) { return -size % 4096; });
  for (const Side side : {Side::server, Side::client}) {
    connect(side);
    own->set_records_per_key(2);
    for (const size_t size : {1, 5000, 100'000}) {
      if (tls13()) ASSERT_EQ(SSL_key_update(peer.get(), SSL_KEY_UPDATE_REQUESTED), 1);
      talk(size);
      const std::string zeroes(size, '\0');
      EXPECT_TRUE(read(sent_by_peer(zeroes), 100'000, 1000) == zeroes);
    }
  }
}

TEST_P(AgainstOpenSsl, APeekLeavesTheData) {
  connect();
  const std::string text = text_of_size(2000, 3);
  const std::string bytes = sent_by_peer(text);
  own->received({How::some, bytes.copy(reinterpret_cast<char*>(own->input_room(1).data()), bytes.size())});
  std::string seen(3000, '\0');
  const iovec vector{seen.data(), seen.size()};
  VectorCursor cursor({&vector, 1});
  EXPECT_EQ(own->read(cursor, Read::peek).how, How::some);
  EXPECT_EQ(seen.substr(0, seen.size() - cursor.left()), text);
  EXPECT_EQ(read(""), text);
}

TEST_P(AgainstOpenSsl, EachDirectionEndsByItself) {
  connect();
  (void)SSL_shutdown(peer.get());
  EXPECT_EQ(read(sent_by_peer()), "");
  EXPECT_EQ(state.how, How::end);
  own->say_end();
  (void)read_by_peer();
  EXPECT_EQ(SSL_shutdown(peer.get()), 1);
  EXPECT_EQ(own->write({}).how, How::failed);
}

TEST_P(AgainstOpenSsl, DeliversNothingOfAnAlteredRecordAndSendsAnAlert) {
  const std::string text = text_of_size(600, 4);
  for (const int place : {0, 2, 4, 5, 12, 13, 300, -17, -16, -1}) {
    connect();
    const std::string first = sent_by_peer("intact");
    std::string second = sent_by_peer(text);
    second[place < 0 ? second.size() + place : place] ^= 1;
    EXPECT_EQ(read(first + second + sent_by_peer("later")), "intact") << place;
    EXPECT_EQ(state.how, How::failed);
    EXPECT_EQ(own->write({}).how, How::failed);
    own->say_failure();
    (void)read_by_peer();
    EXPECT_NE(take_openssl_error().find("alert"), std::string::npos);
  }
}

TEST_P(AgainstOpenSsl, RefusesRecordsThatAreRepeatedOrOutOfOrder) {
  connect();
  const std::string once = sent_by_peer("once");
  EXPECT_EQ(read(once + once), "once");
  EXPECT_EQ(state.how, How::failed);
  connect();
  (void)sent_by_peer("dropped");
  EXPECT_EQ(read(sent_by_peer("next")), "");
  EXPECT_EQ(state.how, How::failed);
}

TEST_P(AgainstOpenSsl, RefusesALongRecordBeforeItHasArrived) {
  connect();
  EXPECT_EQ(read("\x17\x03\x03\x50\x01"), "");
  EXPECT_EQ(state.error, "TLS: a record is too long");
}

TEST_P(AgainstOpenSsl, CanAnswerAfterItsInputWasCutOff) {
  connect();
  own->received({How::end});
  EXPECT_EQ(read(""), "");
  EXPECT_EQ(state.how, How::failed);
  own->say_failure();
  write("bad request");
  EXPECT_EQ(read_by_peer(), "bad request");
  EXPECT_EQ(SSL_get_shutdown(peer.get()), 0);
}

TEST_P(AgainstOpenSsl, NamesThePeersAlert) {
  connect();
  write("hello");
  own->output().bytes().back() ^= std::byte{1};
  EXPECT_EQ(read_by_peer(), "");
  (void)take_openssl_error();
  EXPECT_EQ(read(sent_by_peer()), "");
  EXPECT_EQ(state.error, "TLS: the peer sent the alert 'bad record mac'");
}

INSTANTIATE_TEST_SUITE_P(TlsRecords, AgainstOpenSsl,
                         ::testing::Values(Suite{TLS1_3_VERSION, "TLS_AES_128_GCM_SHA256"},
                                           Suite{TLS1_3_VERSION, "TLS_AES_256_GCM_SHA384"},
                                           Suite{TLS1_3_VERSION, "TLS_CHACHA20_POLY1305_SHA256"},
                                           Suite{TLS1_2_VERSION, "ECDHE-ECDSA-AES128-GCM-SHA256"},
                                           Suite{TLS1_2_VERSION, "ECDHE-ECDSA-AES256-GCM-SHA384"},
                                           Suite{TLS1_2_VERSION, "ECDHE-ECDSA-CHACHA20-POLY1305"}));

}  // namespace
}  // namespace cairn::srpc::tls
