#include "mem/loan.h"

#include <boost/container/small_vector.hpp>

#include "mem/loaned_block.h"

namespace cairn::mem {

struct Loan {
  BufChain held;
  // One for each slice of it. The borrower's, as is the count of those that it has still.
  boost::container::small_vector<LoanedBlock, BufChain::kFewSlices> blocks;
  size_t out = 0;
};

BufChain lend(Pool& home, BufChain chain) {
  BufChain lent;
  if (chain.empty()) return lent;
  auto* loan = new Loan();
  loan->held = std::move(chain);
  loan->out = loan->held.slices().size();
  loan->blocks.resize(loan->out);
  for (size_t i = 0; i < loan->out; ++i) {
    const Buf& buf = loan->held.slices()[i];
    LoanedBlock& block = loan->blocks[i];
    const Block& whole = *buf.block();
    static_cast<Block&>(block) = {whole.data, &home, whole.size, 1, nullptr, whole.sums};
    block.loan = loan;
    lent.append(Buf(&block, static_cast<uint32_t>(buf.data() - whole.data), static_cast<uint32_t>(buf.size())));
  }
  return lent;
}

const BufChain& kept_by_lender(const Buf& borrowed) {
  return static_cast<const LoanedBlock*>(borrowed.block())->loan->held;
}

bool was_last(LoanedBlock& block) noexcept { return --block.loan->out == 0; }

void end_loan(LoanedBlock& block) noexcept { delete block.loan; }

}  // namespace cairn::mem
