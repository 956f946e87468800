// The part of Buckets for a name whose index is out of reach, and for an index that has lost its name.
#include "base/log.h"
#include "base/reason.h"
#include "client/losses.h"
#include "client/outages.h"
#include "object/buckets/buckets.h"
#include "object/keys.h"

namespace cairn::object {

Task<Result<void>> Buckets::drop_stale_entry(std::string name, Found found, CallContext context) {
  Commit note;
  if (client::last_loss(core_.client, ref_of(found.record).group) != 0)
    note.put(std::string(keys::kLostBuckets) + name, "");
  return drop_entry(std::move(name), std::move(found.bytes), context, std::move(note));
}

Task<Result<void>> Buckets::remove_lost(std::string name, CallContext context) {
  CO_TRY(auto found, co_await find(name, context));
  if (!found) co_return Error(Errc::not_found, Reason::no_bucket, "bucket");
  // Without the first range, only the directory's mark tells: see mark_protected().
  bool may_be_locked = found->record.revision > 0;
  for (Id128 id = found->record.id; !id.is_zero();) {
    const client::CallContext probe{.deadline = core_.loop.now() + client::Outages::kProbeTimeout,
                                    .cancel = context.cancel};
    const auto range = co_await read_range(core_, id, probe);
    if (client::is_unreachable(range.code()) || client::out_of_service(range.code())) {
      if (may_be_locked) {
        co_return Error(Errc::permission_denied,
                        "the bucket may have locked objects; bring its groups back, or give them up as cairn health "
                        "advises, and then remove it");
      }
      Commit note;
      note.put(std::string(keys::kUnnamedBuckets) + found->record.id.to_string(), found->bytes);
      CO_TRY(co_await note.run(core_.client, core_.client.system_group(), mem::Purpose::internal, context.deadline));
      forget(name);
      co_return co_await drop_entry(std::move(name), std::move(found->bytes), context);
    }
    if (!range) co_return range.error();
    if (*range && id == found->record.id) {
      CO_TRY(const BucketPtr bucket, co_await load_config((*range)->record, context));
      may_be_locked = !bucket || bucket->config.object_lock;
    }
    id = *range ? (*range)->record.range.next : Id128();
  }
  co_return co_await remove(std::move(name), context);
}

// Objects prove that its creation was completed, and that no removal has been decided.
Task<Result<void>> Buckets::restore_entry(BucketRecord record, CallContext context) {
  CO_TRY(co_await repair_.ensure(record.id, context));
  // It stays removed for as long as a range is unavailable.
  CO_TRY(co_await ranges_from(core_, record.id, core_.call(context)));
  CO_TRY(const Emptiness content, co_await check_empty(core_, record.id, false, context));
  CO_TRY(const BucketPtr bucket, co_await load_config(record, context));
  if (content.verdict != Emptiness::Verdict::not_empty || !bucket) co_return Result<void>{};
  const std::string key = keys::bucket_entry(record.info.name);
  Commit entry;
  CO_TRY(co_await guard_container_name(entry, record.info, context));
  entry.require_absent(Guard::record, key);
  entry.put(key,
            BucketRecord{.id = record.id, .info = record.info, .revision = protects_objects(bucket->config) ? 1U : 0U}
                .encode());
  CO_TRY(const auto blocked,
         co_await entry.run(core_.client, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  LOG(warn, "bucket {}: found objects without a directory entry; {}", record.info.name,
      blocked ? "they return once the newer bucket of this name is removed" : "the bucket is restored");
  co_return Result<void>{};
}

}  // namespace cairn::object
