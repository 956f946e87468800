#include "erasure/decoding.h"

#include <fmt/core.h>

#include <algorithm>
#include <tuple>

#include "erasure/coder.h"
#include "reactor/deadline.h"

namespace cairn::erasure {
namespace {

class Gathering {
 public:
  Gathering(FragmentClient& client, engine::ChunkId stripe, engine::Extent range, Use use, CallContext context)
      : client_(client),
        stripe_(stripe),
        code_(client.map().code_of(control::pool_of(stripe))),
        range_(range),
        use_(use),
        context_(context),
        changed_(client.loop()),
        reads_(client.loop()) {}

  Task<Result<Gathered>> run(Positions excluded, Positions preferred) {
    const std::vector<uint32_t> order = order_of(excluded, preferred);
    size_t next = 0;
    for (size_t spare = 0; found_.positions.size() < code_.data && !context_.cancel.cancelled();) {
      changed_.reset();
      while (next < order.size() && found_.positions.size() + reads_.running() < code_.data + spare) {
        reads_.spawn(&Gathering::read, this, order[next++]);
      }
      if (reads_.running() == 0) break;
      Deadline slow(client_.loop(), client_.loop().now() + kSlowRead, context_.cancel);
      if (!co_await changed_.wait(slow.token())) ++spare;
    }
    co_await reads_.close();
    if (found_.positions.size() == code_.data) co_return std::move(found_);
    co_return context_.cancel.cancelled() ? Error(context_.cancel.reason()) : shortage();
  }

 private:
  engine::GroupId group_at(uint32_t position) const {
    return client_.map().group_of_chunk(control::fragment_of(stripe_, position));
  }

  std::vector<uint32_t> order_of(Positions excluded, Positions preferred) const {
    std::vector<std::tuple<bool, bool, uint32_t>> ranked;
    for (uint32_t position = 0; position < code_.width(); ++position) {
      if ((excluded & position_bit(position)) != 0) continue;
      ranked.emplace_back(client_.is_doubtful(group_at(position)), (preferred & position_bit(position)) == 0, position);
    }
    std::ranges::sort(ranked);
    std::vector<uint32_t> order;
    order.reserve(ranked.size());
    for (const auto& [doubtful, other, position] : ranked) order.push_back(position);
    return order;
  }

  Task<void> read(uint32_t position) {
    const Time began = client_.loop().now();
    auto bytes = co_await client_.read(control::fragment_of(stripe_, position), range_, use_,
                                       {.deadline = context_.deadline,
                                        .cancel = reads_.token(),
                                        .trace = context_.trace,
                                        .overload_deadline = context_.overload_deadline,
                                        .background = context_.background});
    if (found_.positions.size() == code_.data) {
      if (began + kSlowRead <= client_.loop().now())
        client_.mark_slow(owner_of(client_.map(), group_at(position)).place);
    } else if (bytes) {
      found_.positions.push_back(position);
      found_.bytes.push_back(*std::move(bytes));
    } else if (bytes.code() == Errc::corrupt) {
      ++corrupt_;
    } else if (bytes.code() != Errc::not_found) {
      ++unknown_;
      cause_ = bytes.error().to_string();
    }
    changed_.set();
  }

  Error shortage() const {
    const size_t found = found_.positions.size();
    const Errc code = found + unknown_ >= code_.data              ? Errc::unavailable
                      : found + unknown_ + corrupt_ >= code_.data ? Errc::corrupt
                                                                  : Errc::not_found;
    return {code, fmt::format("stripe {} needs {} fragments, and only {} can be read{}", stripe_.to_string(),
                              code_.data, found, code == Errc::unavailable ? ": " + cause_ : "")};
  }

  FragmentClient& client_;
  const engine::ChunkId stripe_;
  const control::ErasureCode code_;
  const engine::Extent range_;
  const Use use_;
  const CallContext context_;
  Gathered found_;
  size_t corrupt_ = 0;
  size_t unknown_ = 0;  // they may exist
  std::string cause_;
  Event changed_;
  Scope reads_;
};

}  // namespace

const mem::BufChain* Gathered::at(uint32_t position) const {
  const auto found = std::ranges::find(positions, position);
  return found == positions.end() ? nullptr : &bytes[static_cast<size_t>(found - positions.begin())];
}

uint32_t Gathered::longest() const {
  return static_cast<uint32_t>(std::ranges::max_element(bytes, {}, &mem::BufChain::size)->size());
}

Task<Result<Gathered>> gather(FragmentClient* client, engine::ChunkId stripe, engine::Extent range, Positions excluded,
                              Positions preferred, Use use, CallContext context) {
  Gathering gathering(*client, stripe, range, use, context);
  co_return co_await gathering.run(excluded, preferred);
}

Task<Result<std::vector<mem::BufChain>>> decode(mem::Pool* pool, control::ErasureCode code, const Gathered* sources,
                                                std::vector<uint32_t> targets, uint32_t length, mem::Purpose purpose,
                                                CancelToken cancel) {
  CO_TRY(auto fragments, co_await alloc_fragments(pool, targets.size(), length, purpose, cancel));
  Coder::between(code, sources->positions, targets).compute(sources->bytes, fragments);
  co_return fragments;
}

}  // namespace cairn::erasure
