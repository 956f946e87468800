#include "mem/zero_copy.h"

#include <fcntl.h>
#include <linux/errqueue.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/container/small_vector.hpp>
#include <cerrno>
#include <climits>
#include <utility>

#include "base/fd.h"
#include "mem/loan.h"
#include "reactor/send_hook.h"

namespace cairn::mem {
namespace {

constexpr Duration kMinSweepInterval = milliseconds(2);
constexpr Duration kMaxSweepInterval = milliseconds(32);
// Replaces close_timeout after an unfinished send, whose reply can never arrive in full.
constexpr Duration kStalledCloseTimeout = seconds(5);

ssize_t send_vectors(int fd, std::span<iovec> from, int flags) {
  msghdr message{};
  message.msg_iov = from.data();
  message.msg_iovlen = from.size();
  return ::sendmsg(fd, &message, flags | MSG_DONTWAIT | MSG_NOSIGNAL);
}

bool is_tail_of(const iovec& vector, const Buf& buf) {
  return vector.iov_len > 0 && vector.iov_len <= buf.size() &&
         vector.iov_base == buf.data() + (buf.size() - vector.iov_len);
}

Counter& zero_copy_fallbacks(Registry& registry, const char* label) {
  return registry.counter("mem_zero_copy_fallbacks_total", "Large sends that were copied, by reason", label);
}

}  // namespace

// One send's share of the budgets, until it is destroyed.
class ZeroCopy::Charge {
 public:
  explicit Charge(ZeroCopy& sender) : sender_(&sender) {}
  Charge(Charge&& other) noexcept : sender_(other.sender_), shares_(std::exchange(other.shares_, {})) {}
  Charge& operator=(Charge&& other) noexcept {
    std::swap(sender_, other.sender_);
    shares_.swap(other.shares_);
    return *this;
  }
  ~Charge() {
    for (const auto& [owner, bytes] : shares_) {
      owner->pinned_bytes_ -= bytes;
      sender_->pinned_gauge_.add(-static_cast<int64_t>(bytes));
    }
  }

  // False if a budget is exceeded, or some of the memory has none.
  bool take(const BufChain& chain) {
    bool fits = count(chain);
    for (const auto& [owner, bytes] : shares_) {
      if (owner->pinned_bytes_.fetch_add(bytes) + bytes > owner->budget_bytes()) fits = false;
      sender_->pinned_gauge_.add(static_cast<int64_t>(bytes));
    }
    return fits;
  }

 private:
  // A slice keeps its whole block, or its whole loan.
  // NOLINTNEXTLINE(misc-no-recursion): one level for each reactor that has passed the loan on
  bool count(const BufChain& chain) {
    const void* last = nullptr;
    ZeroCopy* owner = sender_;
    for (const Buf& buf : chain.slices()) {
      const auto has_pool = [&buf](const ZeroCopy* one) { return &one->pool_ == buf.block()->pool; };
      if (!has_pool(owner)) {
        const auto found = std::ranges::find_if(sender_->siblings_, has_pool);
        if (found == sender_->siblings_.end()) return false;
        owner = *found;
      }
      if (!owner->pool_.owns(buf)) {
        const BufChain& kept = kept_by_lender(buf);
        if (std::exchange(last, &kept) != &kept && !count(kept)) return false;
      } else if (std::exchange(last, buf.block()) != buf.block()) {
        if (shares_.empty() || shares_.back().first != owner) shares_.emplace_back(owner, 0);
        shares_.back().second += buf.block()->size;
      }
    }
    return true;
  }

  ZeroCopy* sender_;
  boost::container::small_vector<std::pair<ZeroCopy*, size_t>, 2> shares_;
};

struct ZeroCopy::SocketState {
  struct Send {
    uint32_t id;
    BufChain data;
    Charge charge;
  };

  std::atomic<bool> disabled{false};  // cairn-allow(lock): two reactors know a socket that has moved
  // The loop of `tracker`. While it is set, only that loop uses the fields below.
  std::atomic<Loop*> owner{nullptr};  // cairn-allow(lock): as above
  ZeroCopy* tracker = nullptr;
  Fd fd;  // a duplicate, since completions can't be read after the last close
  std::vector<Send> sends;
  uint32_t next_id = 0;    // the kernel numbers a socket's successful calls
  bool confirmed = false;  // a send has completed without a copy
};

class ZeroCopy::Sender final : public SendHook {
 public:
  Sender(int fd, const Options& options) : close_timeout_(options.close_timeout) {
    const int on = 1;
    socket_->disabled = ::setsockopt(fd, SOL_SOCKET, SO_ZEROCOPY, &on, sizeof on) != 0;
    socket_->confirmed = !options.stop_if_copied;
  }

  void offer(ZeroCopy& local, const BufChain& chain) {
    if (socket_->disabled) return;
    local_ = &local;
    for (const Buf& buf : chain.slices()) offered_.push_back(buf);
  }

  ssize_t send(Loop& loop, int fd, std::span<iovec> from) override {
    from = from.first(std::min<size_t>(from.size(), IOV_MAX));
    // An unread completion raises POLLERR, which would end each wait for the socket at once.
    if (socket_->owner == &loop) socket_->tracker->reap(*socket_);
    const ssize_t sent = may_pin(loop) ? send_next_run(fd, from) : send_vectors(fd, from, 0);
    is_stalled_ = sent < 0;
    if (sent > 0) advance(from, static_cast<size_t>(sent));
    return sent;
  }

  void after_send() override {
    offered_.clear();
    next_ = 0;
  }

  // The duplicate keeps the socket open, so the kernel neither sends a FIN nor treats it as an orphan.
  void before_close(int fd) override {
    if (socket_->owner == nullptr) return;
    const auto timeout_ms = static_cast<unsigned>((is_stalled_ ? kStalledCloseTimeout : close_timeout_).ms());
    (void)::setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, sizeof timeout_ms);
    (void)::shutdown(fd, SHUT_RDWR);
  }

 private:
  bool is_offered(const iovec& vector, size_t index) const {
    return index < offered_.size() && is_tail_of(vector, offered_[index]);
  }

  bool may_pin(const Loop& loop) const {
    if (next_ == offered_.size() || socket_->disabled) return false;
    const Loop* owner = socket_->owner;
    return owner == nullptr || (owner == &loop && (socket_->confirmed || socket_->sends.empty()));
  }

  // Callers reuse the memory of their headers, so these are copied by a call of their own.
  ssize_t send_next_run(int fd, std::span<iovec> from) {
    size_t headers = 0;
    while (headers < from.size() && !is_offered(from[headers], next_)) ++headers;
    if (headers == from.size()) return send_vectors(fd, from, 0);
    if (local_->pool_.has_waiters()) return fall_back(local_->over_budget_, fd, from);
    return headers > 0 ? send_vectors(fd, from.first(headers), MSG_MORE) : send_payload(fd, from);
  }

  ssize_t send_payload(int fd, std::span<iovec> from) {
    // The kernel charges the whole call to RLIMIT_MEMLOCK, however little of it fits in the socket.
    const size_t limit = socket_->confirmed ? kMaxBlock : kMinBytes;
    BufChain data;
    size_t count = 0;
    size_t last_bytes = 0;
    for (; count < from.size() && data.size() < limit && is_offered(from[count], next_ + count); ++count) {
      const Buf& buf = offered_[next_ + count];
      last_bytes = std::min(from[count].iov_len, limit - data.size());
      data.append(buf.slice(buf.size() - from[count].iov_len, last_bytes));
    }
    Charge charge(*local_);
    if (!charge.take(data)) return fall_back(local_->over_budget_, fd, from);
    if (!local_->track(socket_, fd)) return fall_back(local_->refused_, fd, from);

    const size_t whole = std::exchange(from[count - 1].iov_len, last_bytes);
    const ssize_t sent = send_vectors(fd, from.first(count), MSG_ZEROCOPY);
    from[count - 1].iov_len = whole;
    if (sent < 0 && (errno == ENOBUFS || errno == ENOMEM || errno == EFAULT))
      return fall_back(local_->refused_, fd, from);
    if (sent <= 0) return sent;
    if (static_cast<size_t>(sent) < data.size()) {
      data = data.split_front(static_cast<size_t>(sent));
      Charge smaller(*local_);
      (void)smaller.take(data);  // fits once the first is returned
      charge = std::move(smaller);
    }
    socket_->sends.push_back({.id = socket_->next_id++, .data = std::move(data), .charge = std::move(charge)});
    local_->sent_bytes_.add(static_cast<uint64_t>(sent));
    local_->sweep_interval_ = kMinSweepInterval;
    return sent;
  }

  // For the rest of this send_all().
  ssize_t fall_back(Counter& reason, int fd, std::span<iovec> from) {
    reason.add();
    next_ = offered_.size();
    return send_vectors(fd, from, 0);
  }

  void advance(std::span<const iovec> from, size_t sent) {
    for (const iovec& vector : from) {
      if (next_ == offered_.size() || sent < vector.iov_len) return;
      sent -= vector.iov_len;
      if (is_offered(vector, next_)) ++next_;
    }
  }

  const std::shared_ptr<SocketState> socket_ = std::make_shared<SocketState>();
  const Duration close_timeout_;
  ZeroCopy* local_ = nullptr;  // of the reactor that made the offers
  std::vector<Buf> offered_;
  size_t next_ = 0;          // the first of offered_ that is not completely sent
  bool is_stalled_ = false;  // the last call sent nothing
};

ZeroCopy::ZeroCopy(Pool& pool, Registry& registry, Options options)
    : pool_(pool),
      options_(options),
      sent_bytes_(registry.counter("mem_zero_copy_sent_bytes_total", "Payload sent with MSG_ZEROCOPY")),
      over_budget_(zero_copy_fallbacks(registry, "reason=\"budget\"")),
      refused_(zero_copy_fallbacks(registry, "reason=\"refused\"")),
      copied_(zero_copy_fallbacks(registry, "reason=\"copied\"")),
      pinned_gauge_(registry.gauge("mem_zero_copy_pinned_bytes", "Arena memory that the kernel may still send from")) {}

ZeroCopy::~ZeroCopy() { abandon(); }

void ZeroCopy::abandon() {
  pool_.loop().disarm(timer_);
  for (const auto& socket : std::exchange(sockets_, {})) {
    socket->disabled = true;
    socket->sends.clear();
    socket->owner = nullptr;
  }
}

void ZeroCopy::offer(Stream& stream, const BufChain& chain) {
  auto* plain = options_.enabled ? dynamic_cast<SocketStream*>(&stream) : nullptr;
  if (plain == nullptr) return;
  std::unique_ptr<SendHook>& hook = plain->send_hook();
  if (hook == nullptr) hook = std::make_unique<Sender>(plain->socket().fd(), options_);
  static_cast<Sender&>(*hook).offer(*this, chain);
}

bool ZeroCopy::track(const std::shared_ptr<SocketState>& socket, int fd) {
  if (socket->owner == &pool_.loop()) return true;
  ASSERT(socket->owner == nullptr);
  socket->fd = Fd(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
  if (!socket->fd) return false;
  socket->tracker = this;
  socket->owner = &pool_.loop();
  sockets_.push_back(socket);
  sweep_interval_ = kMinSweepInterval;
  if (!timer_.armed()) pool_.loop().arm_in(timer_, sweep_interval_);
  return true;
}

void ZeroCopy::reap(SocketState& socket) {
  while (!socket.sends.empty()) {
    alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(sock_extended_err) + sizeof(sockaddr_in6))> control{};
    msghdr message{};
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    if (::recvmsg(socket.fd.get(), &message, MSG_ERRQUEUE | MSG_DONTWAIT) < 0) return;
    const cmsghdr* header = CMSG_FIRSTHDR(&message);
    if (header == nullptr || (header->cmsg_type != IP_RECVERR && header->cmsg_type != IPV6_RECVERR)) continue;
    const auto& report = *reinterpret_cast<const sock_extended_err*>(CMSG_DATA(header));
    if (report.ee_origin != SO_EE_ORIGIN_ZEROCOPY) continue;
    if ((report.ee_code & SO_EE_CODE_ZEROCOPY_COPIED) == 0) {
      socket.confirmed = true;
    } else if (options_.stop_if_copied && !socket.disabled.exchange(true)) {
      copied_.add();
    }
    // Ranges can arrive out of order, and the numbers wrap around.
    std::erase_if(socket.sends, [&](const SocketState::Send& send) {
      return send.id - report.ee_info <= report.ee_data - report.ee_info;
    });
  }
}

void ZeroCopy::sweep(void* self) {
  auto& all = *static_cast<ZeroCopy*>(self);
  all.polled_.clear();
  for (const auto& socket : all.sockets_) all.polled_.push_back({.fd = socket->fd.get(), .events = 0, .revents = 0});
  (void)::poll(all.polled_.data(), all.polled_.size(), 0);
  for (size_t i = 0; i < all.polled_.size(); ++i) {
    if ((all.polled_[i].revents & POLLERR) != 0) all.reap(*all.sockets_[i]);
  }
  std::erase_if(all.sockets_, [](const std::shared_ptr<SocketState>& socket) {
    if (!socket->sends.empty()) return false;
    socket->fd.reset();
    socket->owner = nullptr;
    return true;
  });
  if (!all.sockets_.empty()) all.pool_.loop().arm_in(all.timer_, all.sweep_interval_);
  all.sweep_interval_ = std::min(all.sweep_interval_ * 2, kMaxSweepInterval);
}

}  // namespace cairn::mem
