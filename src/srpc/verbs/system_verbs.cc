#include "srpc/verbs/system_verbs.h"

#include <infiniband/verbs.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "srpc/verbs/outcome.h"
#include "srpc/verbs/port_facts.h"
#include "srpc/verbs/system_qp.h"

namespace cairn::srpc::rdma {
namespace {

static_assert(static_cast<int>(CompletionStatus::flushed) == IBV_WC_WR_FLUSH_ERR);
static_assert(static_cast<int>(CompletionStatus::remote_access) == IBV_WC_REM_ACCESS_ERR);
static_assert(static_cast<int>(CompletionStatus::retries_exceeded) == IBV_WC_RETRY_EXC_ERR);
static_assert(static_cast<int>(CompletionStatus::general) == IBV_WC_GENERAL_ERR);

class SystemMemory final : public VerbsMemory {
 public:
  explicit SystemMemory(ibv_mr* region) : region_(region) {}
  ~SystemMemory() override { complain(Verb::reg_mr, ibv_dereg_mr(region_)); }
  uint32_t local_key() const override { return region_->lkey; }
  uint32_t remote_key() const override { return region_->rkey; }

 private:
  ibv_mr* region_;
};

class SystemDomain final : public VerbsDomain {
 public:
  explicit SystemDomain(ibv_pd* domain) : domain_(domain) {}
  ~SystemDomain() override { complain(Verb::alloc_pd, ibv_dealloc_pd(domain_)); }
  VerbResult<std::unique_ptr<VerbsMemory>> register_memory(std::span<std::byte> memory, Access access) override {
    ibv_mr* region = ibv_reg_mr(domain_, memory.data(), memory.size(), flags_of(access));
    if (region == nullptr) return last_error(Verb::reg_mr);
    return std::make_unique<SystemMemory>(region);
  }
  ibv_pd* get() const { return domain_; }

 private:
  ibv_pd* domain_;
};

class SystemChannel final : public VerbsChannel {
 public:
  explicit SystemChannel(ibv_comp_channel* channel) : channel_(channel) { stop_blocking(channel_->fd); }
  ~SystemChannel() override { complain(Verb::create_comp_channel, ibv_destroy_comp_channel(channel_)); }
  int fd() const override { return channel_->fd; }
  VerbResult<bool> take_event() override {
    ibv_cq* queue = nullptr;
    void* context = nullptr;
    if (ibv_get_cq_event(channel_, &queue, &context) != 0) {
      if (errno == EAGAIN || errno == EINTR) return false;
      return last_error(Verb::get_cq_event);
    }
    ibv_ack_cq_events(queue, 1);
    return true;
  }
  ibv_comp_channel* get() const { return channel_; }

 private:
  ibv_comp_channel* channel_;
};

class SystemCq final : public VerbsCq {
 public:
  explicit SystemCq(ibv_cq* queue) : queue_(queue) {}
  ~SystemCq() override { complain(Verb::create_cq, ibv_destroy_cq(queue_)); }
  VerbResult<size_t> poll(std::span<WorkCompletion> out) override {
    std::array<ibv_wc, 64> found;
    const int most = static_cast<int>(std::min(out.size(), found.size()));
    const int n = ibv_poll_cq(queue_, most, found.data());
    if (n < 0) return std::unexpected(VerbError{Verb::poll_cq, EIO});
    for (int i = 0; i < n; ++i) {
      const ibv_wc& from = found[static_cast<size_t>(i)];
      // Statuses of services that SRPC doesn't use are all the same to it.
      const auto status =
          from.status <= IBV_WC_GENERAL_ERR ? static_cast<CompletionStatus>(from.status) : CompletionStatus::general;
      out[static_cast<size_t>(i)] = {from.wr_id, status, from.byte_len, from.qp_num};
    }
    return static_cast<size_t>(n);
  }
  VerbResult<void> request_notification() override {
    return outcome(Verb::req_notify_cq, ibv_req_notify_cq(queue_, 0));
  }
  ibv_cq* get() const { return queue_; }

 private:
  ibv_cq* queue_;
};

class SystemSrq final : public VerbsSrq {
 public:
  explicit SystemSrq(ibv_srq* queue) : queue_(queue) {}
  ~SystemSrq() override { complain(Verb::create_srq, ibv_destroy_srq(queue_)); }
  VerbResult<void> post(const ReceiveRequest& request) override {
    ibv_sge sge = sge_of(request.local, request.local_key);
    ibv_recv_wr work{};
    work.wr_id = request.id;
    work.sg_list = &sge;
    work.num_sge = 1;
    ibv_recv_wr* refused = nullptr;
    return outcome(Verb::post_srq_recv, ibv_post_srq_recv(queue_, &work, &refused));
  }
  ibv_srq* get() const { return queue_; }

 private:
  ibv_srq* queue_;
};

class SystemDevice final : public VerbsDevice {
 public:
  explicit SystemDevice(ibv_context* context) : context_(context) { stop_blocking(context_->async_fd); }
  ~SystemDevice() override { complain(Verb::open_device, ibv_close_device(context_)); }

  VerbResult<DeviceLimits> limits() override {
    ibv_device_attr attributes{};
    TRY(outcome(Verb::query_device, ibv_query_device(context_, &attributes)));
    return DeviceLimits{.queue_pair_depth = static_cast<uint32_t>(attributes.max_qp_wr),
                        .completion_queue_depth = static_cast<uint32_t>(attributes.max_cqe),
                        .reads_answered = static_cast<uint32_t>(attributes.max_qp_rd_atom),
                        .reads_issued = static_cast<uint32_t>(attributes.max_qp_init_rd_atom),
                        .shared_queue_depth = attributes.max_srq > 0 ? static_cast<uint32_t>(attributes.max_srq_wr) : 0,
                        .releases_keys = (attributes.device_cap_flags & IBV_DEVICE_MEM_MGT_EXTENSIONS) != 0};
  }

  VerbResult<Port> port(uint8_t port) override {
    ibv_port_attr attributes{};
    TRY(outcome(Verb::query_port, ibv_query_port(context_, port, &attributes)));
    return Port{port_facts(*context_, port, attributes), attributes.lid, attributes.max_msg_sz};
  }

  VerbResult<std::unique_ptr<VerbsDomain>> make_domain() override {
    ibv_pd* domain = ibv_alloc_pd(context_);
    if (domain == nullptr) return last_error(Verb::alloc_pd);
    return std::make_unique<SystemDomain>(domain);
  }

  VerbResult<std::unique_ptr<VerbsChannel>> make_channel() override {
    ibv_comp_channel* channel = ibv_create_comp_channel(context_);
    if (channel == nullptr) return last_error(Verb::create_comp_channel);
    return std::make_unique<SystemChannel>(channel);
  }

  VerbResult<std::unique_ptr<VerbsCq>> make_cq(uint32_t depth, VerbsChannel& channel) override {
    ibv_cq* queue =
        ibv_create_cq(context_, static_cast<int>(depth), nullptr, static_cast<SystemChannel&>(channel).get(), 0);
    if (queue == nullptr) return last_error(Verb::create_cq);
    return std::make_unique<SystemCq>(queue);
  }

  VerbResult<std::unique_ptr<VerbsSrq>> make_srq(VerbsDomain& domain, uint32_t depth) override {
    ibv_srq_init_attr wanted{};
    wanted.attr = {.max_wr = depth, .max_sge = 1, .srq_limit = 0};
    ibv_srq* queue = ibv_create_srq(static_cast<SystemDomain&>(domain).get(), &wanted);
    if (queue == nullptr) return last_error(Verb::create_srq);
    return std::make_unique<SystemSrq>(queue);
  }

  VerbResult<std::unique_ptr<VerbsQp>> make_qp(VerbsDomain& domain, VerbsCq& cq, const QpDepths& depths,
                                               VerbsSrq* shared) override {
    ibv_qp_init_attr wanted{};
    wanted.srq = shared == nullptr ? nullptr : static_cast<SystemSrq*>(shared)->get();
    wanted.send_cq = wanted.recv_cq = static_cast<SystemCq&>(cq).get();
    wanted.qp_type = IBV_QPT_RC;
    wanted.cap = {.max_send_wr = depths.sends,
                  .max_recv_wr = depths.receives,
                  .max_send_sge = 1,
                  .max_recv_sge = depths.receive_pieces,
                  .max_inline_data = depths.inline_bytes};
    ibv_pd* in = static_cast<SystemDomain&>(domain).get();
    ibv_qp* qp = ibv_create_qp(in, &wanted);
    if (qp == nullptr && depths.inline_bytes > 0) {
      // There is no asking beforehand how much a device inlines.
      wanted.cap.max_inline_data = 0;
      qp = ibv_create_qp(in, &wanted);
    }
    if (qp == nullptr) return last_error(Verb::create_qp);
    return std::make_unique<SystemQp>(qp, wanted.cap.max_inline_data);
  }

  int async_fd() const override { return context_->async_fd; }

  VerbResult<AsyncNews> take_news() override {
    ibv_async_event event{};
    if (ibv_get_async_event(context_, &event) != 0) {
      if (errno == EAGAIN || errno == EINTR) return AsyncNews{};
      return last_error(Verb::get_async_event);
    }
    AsyncNews news{.event = AsyncEvent::other};
    switch (event.event_type) {
      case IBV_EVENT_PORT_ACTIVE:
        news = {AsyncEvent::port_active, static_cast<uint8_t>(event.element.port_num)};
        break;
      case IBV_EVENT_PORT_ERR:
        news = {AsyncEvent::port_error, static_cast<uint8_t>(event.element.port_num)};
        break;
      case IBV_EVENT_DEVICE_FATAL:
        news.event = AsyncEvent::device_fatal;
        break;
      default:
        break;
    }
    ibv_ack_async_event(&event);
    return news;
  }

 private:
  ibv_context* context_;
};

class SystemVerbs final : public Verbs {
 public:
  VerbResult<std::vector<Found>> devices() override {
    std::vector<Found> found;
    int count = 0;
    const auto list = list_devices(count);
    // A kernel without RDMA has no such call.
    if (list == nullptr && errno != ENOSYS) return last_error(Verb::get_device_list);
    for (int i = 0; i < count; ++i) {
      ibv_device* device = list.get()[i];
      const std::unique_ptr<ibv_context, int (*)(ibv_context*)> context(ibv_open_device(device), ibv_close_device);
      ibv_device_attr attributes{};
      // One that can't be asked is named all the same: opening it says why.
      const bool asked = context != nullptr && ibv_query_device(context.get(), &attributes) == 0;
      found.push_back({ibv_get_device_name(device), asked ? attributes.phys_port_cnt : uint8_t{1}});
    }
    return found;
  }

  VerbResult<std::unique_ptr<VerbsDevice>> open(const std::string& name) override {
    int count = 0;
    const auto list = list_devices(count);
    if (list == nullptr && errno != ENOSYS) return last_error(Verb::get_device_list);
    for (int i = 0; i < count; ++i) {
      if (name != ibv_get_device_name(list.get()[i])) continue;
      ibv_context* context = ibv_open_device(list.get()[i]);
      if (context == nullptr) return last_error(Verb::open_device);
      return std::make_unique<SystemDevice>(context);
    }
    return std::unexpected(VerbError{Verb::open_device, ENODEV});
  }

 private:
  using List = std::unique_ptr<ibv_device*, void (*)(ibv_device**)>;
  static List list_devices(int& count) { return {ibv_get_device_list(&count), ibv_free_device_list}; }
};

}  // namespace

std::unique_ptr<Verbs> system_verbs() { return std::make_unique<SystemVerbs>(); }

}  // namespace cairn::srpc::rdma
