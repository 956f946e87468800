// The operations of a COMPOUND. Each appends its result to the reply, without the status.
#pragma once

#include "gateway/nfs/v4/compound.h"

namespace cairn::nfs::v4 {

// sessions.cc
Task<Done> perform(Compound& compound, const args::ExchangeId& operation);
Task<Done> perform(Compound& compound, const args::CreateSession& operation);
Task<Done> perform(Compound& compound, const args::DestroySession& operation);
Task<Done> perform(Compound& compound, const args::BindConnection& operation);
Task<Done> perform(Compound& compound, const args::DestroyClient& operation);
Task<Done> perform(Compound& compound, const args::ReclaimComplete& operation);
Task<Done> perform(Compound& compound, const args::Callbacks& operation);
// handles.cc
Task<Done> perform(Compound& compound, const args::Nothing& operation);
Task<Done> perform(Compound& compound, const args::PutHandle& operation);
Task<Done> perform(Compound& compound, const args::Lookup& operation);
Task<Done> perform(Compound& compound, const args::SecurityInfo& operation);
// directories.cc
Task<Done> perform(Compound& compound, const args::ReadDirectory& operation);
Task<Done> perform(Compound& compound, const args::Create& operation);
Task<Done> perform(Compound& compound, const args::Link& operation);
Task<Done> perform(Compound& compound, const args::Remove& operation);
Task<Done> perform(Compound& compound, const args::Rename& operation);
// metadata.cc
Task<Done> perform(Compound& compound, const args::Access& operation);
Task<Done> perform(Compound& compound, const args::GetAttributes& operation);
Task<Done> perform(Compound& compound, const args::SetAttributes& operation);
Task<Done> perform(Compound& compound, const args::Verify& operation);
Task<Done> perform(Compound& compound, const args::GetXattr& operation);
Task<Done> perform(Compound& compound, const args::SetXattr& operation);
Task<Done> perform(Compound& compound, const args::ListXattrs& operation);
// opens.cc
Task<Done> perform(Compound& compound, const args::Open& operation);
Task<Done> perform(Compound& compound, const args::Downgrade& operation);
Task<Done> perform(Compound& compound, const args::Close& operation);
Task<Done> perform(Compound& compound, const args::Lock& operation);
Task<Done> perform(Compound& compound, const args::FreeState& operation);
Task<Done> perform(Compound& compound, const args::TestStates& operation);
// delegations.cc
Task<Done> perform(Compound& compound, const args::ReturnDelegation& operation);
// data.cc
Task<Done> perform(Compound& compound, const args::Read& operation);
Task<Done> perform(Compound& compound, const args::Write& operation);
Task<Done> perform(Compound& compound, const args::Commit& operation);
Task<Done> perform(Compound& compound, const args::Deallocate& operation);
Task<Done> perform(Compound& compound, const args::Seek& operation);
Task<Done> perform(Compound& compound, const args::Clone& operation);

}  // namespace cairn::nfs::v4
