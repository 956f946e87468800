#include "file/floating/address_store.h"

#include <fmt/format.h>

#include <utility>

#include "base/printable.h"
#include "client/pagers.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "kv/prefix_store.h"

namespace cairn::file {
namespace {

constexpr std::string_view kAddressPrefix = "A/";
constexpr uint8_t kAddressType = 90;
constexpr uint8_t kAddressVersion = 1;

std::string key_of_address(const Address& address) { return std::string(kAddressPrefix) + host_text(address); }
std::string seal_address(const AddressRecord& record) {
  return control::seal(kAddressType, kAddressVersion, encode(record));
}

}  // namespace

std::string host_text(const Address& address) {
  const std::string text = address.to_string();
  const std::string host = text.substr(0, text.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

Result<Address> parse_floating_address(std::string_view text) {
  Result<Address> address = Address::parse(text, 0);
  if (address && !address->is_loopback() && address->is_ipv4() == (address->family() == AF_INET)) return address;
  return Error(Errc::invalid_argument,
               fmt::format("'{}' can't be a floating address; give an unused address of the nodes' network, such as "
                           "192.0.2.100, without a prefix length or port",
                           printable(text)));
}

Task<Result<std::vector<FloatingAddress>>> AddressStore::list(CallContext context) {
  const kv::ScanOptions range{.begin = std::string(kAddressPrefix), .end = kv::prefix_end(kAddressPrefix)};
  CO_TRY(const auto items, co_await client::scan_all(client_, client_.system_group(), range, context));
  std::vector<FloatingAddress> all;
  for (const kv::KeyValue& item : items) {
    FloatingAddress& one =
        all.emplace_back(item.key.substr(kAddressPrefix.size()), Address(), AddressRecord(), item.value);
    CO_TRY(one.address, Address::parse(one.name, 0));
    CO_TRY(const std::string_view bytes,
           control::unseal(kAddressType, kAddressVersion, "floating address", item.value));
    if (!decode(bytes, one.record)) co_return Error(Errc::corrupt, "floating address: its record can't be parsed");
  }
  co_return all;
}

// As internal, so that clients of a full pool keep the address through which they can delete.
Task<Result<void>> AddressStore::write(kv::Condition condition, std::optional<std::string> value, CallContext context) {
  kv::Batch batch{.conditions = {condition}, .mutations = {{condition.key, std::move(value)}}};
  co_return co_await client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context);
}

Task<Result<void>> AddressStore::add(Address address, CallContext context) {
  CO_TRY(const auto all, co_await list(context));
  if (all.size() >= kMaxFloatingAddresses)
    co_return Error(Errc::too_large, fmt::format("a cluster has at most {} floating addresses", kMaxFloatingAddresses));
  Result<void> added =
      co_await write({key_of_address(address), kv::Condition::Kind::absent, ""}, seal_address({}), context);
  if (added.code() != Errc::condition_failed) co_return added;
  co_return Error(Errc::already_exists, fmt::format("{} is a floating address already", host_text(address)));
}

Task<Result<void>> AddressStore::remove(Address address, CallContext context) {
  Result<void> removed =
      co_await write({key_of_address(address), kv::Condition::Kind::present, ""}, std::nullopt, context);
  if (removed.code() != Errc::condition_failed) co_return removed;
  co_return Error(Errc::not_found,
                  fmt::format("{} is no floating address; 'cairn address list' shows all", host_text(address)));
}

Task<Result<void>> AddressStore::replace(const FloatingAddress& listed, const AddressRecord& record,
                                         CallContext context) {
  return write({key_of_address(listed.address), kv::Condition::Kind::equals, listed.stored}, seal_address(record),
               context);
}

}  // namespace cairn::file
