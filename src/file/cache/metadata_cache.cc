#include "file/cache/metadata_cache.h"

#include <algorithm>

#include "base/assert.h"
#include "file/acl.h"

namespace cairn::file {
namespace {

constexpr size_t kCachedItemBytes = 96;
// A longer listing is cached in part, so that it doesn't push everything else out.
constexpr size_t kMaxCachedListing = 32'768;

// The leader answers for the others without looking at the directory's entries.
bool is_cacheable_name(const std::string& name) {
  return !name.empty() && name.size() <= kMaxNameBytes && name != "." && name != ".." && name != kSnapshotsName;
}

bool copy_if_known(const std::optional<std::string>& cached, Reply& reply) {
  reply.data = cached.value_or("");
  return cached.has_value();
}

}  // namespace

const LeasedFile* MetadataCache::find(uint64_t inode) const {
  const auto found = index_.find(inode);
  return found != index_.end() && found->second->is_leased ? &found->second->file : nullptr;
}

MetadataCache::Entry* MetadataCache::use(uint64_t inode) {
  const auto found = index_.find(inode);
  if (found == index_.end()) return nullptr;
  entries_.splice(entries_.begin(), entries_, found->second);
  found->second->used = clock_.now();
  return &*found->second;
}

bool MetadataCache::has_name(uint64_t directory, const std::string& name, uint64_t inode) const {
  const auto found = index_.find(directory);
  if (found == index_.end() || !found->second->content) return false;
  const auto& names = found->second->content->names;
  const auto entry = names.find(name);
  return entry != names.end() && entry->second == inode;
}

bool MetadataCache::lacks_xattr(uint64_t inode, const std::string& name) const {
  const LeasedFile* file = find(inode);
  if (file == nullptr || !file->has_xattrs) return file != nullptr;
  const Content* content = index_.at(inode)->content.get();
  if (content == nullptr) return false;
  if (const auto found = content->xattrs.find(name); found != content->xattrs.end()) return !found->second;
  return content->xattr_names && !('\0' + *content->xattr_names).contains('\0' + name + '\0');
}

std::vector<uint64_t> MetadataCache::take_unread_xattrs(uint64_t inode) {
  if (unread_xattrs_.erase(inode) == 0) return {};
  std::vector<uint64_t> inodes{inode};
  while (!unread_xattrs_.empty() && inodes.size() < op::ReadXattrs::kMaxFiles) {
    const auto next = unread_xattrs_.upper_bound(inodes.back());
    inodes.push_back(unread_xattrs_.extract(next != unread_xattrs_.end() ? next : unread_xattrs_.begin()).value());
  }
  return inodes;
}

void MetadataCache::add_xattrs(const XattrsOfFile& file) {
  const LeasedFile* leased = find(file.inode);
  if (leased == nullptr || leased->attributes.ctime != file.ctime) return;
  Content& content = content_of(*index_.at(file.inode));
  std::string& names = content.xattr_names.emplace();
  for (const Xattr& xattr : file.list) {
    names.append(xattr.name).push_back('\0');
    // An ACL is not read as it is stored.
    if (!is_acl_name(xattr.name)) content.xattrs[xattr.name] = xattr.value;
    charge(content, kCachedItemBytes + 2 * xattr.name.size() + xattr.value.size());
  }
}

std::optional<Reply> MetadataCache::answer(const Request& request) {
  ASSERT(request.caller.trusted);
  const Entry* entry = request.node.snapshot == 0 ? use(request.node.inode) : nullptr;
  if (entry == nullptr || !entry->is_leased) return std::nullopt;
  const Operation& operation = request.operation;
  const Content* content = entry->content.get();
  Reply reply{.node = request.node, .file = {.after = entry->file.attributes}};
  bool known = std::holds_alternative<op::GetAttributes>(operation);
  if (const auto* lookup = std::get_if<op::Lookup>(&operation)) {
    known = look_up(*entry, lookup->name, reply);
  } else if (const auto* xattr = std::get_if<op::GetXattr>(&operation)) {
    const bool is_cached = content != nullptr && content->xattrs.contains(xattr->name);
    known = is_cached || lacks_xattr(request.node.inode, xattr->name);
    if (!is_cached || !copy_if_known(content->xattrs.at(xattr->name), reply)) reply = {.status = Status::no_xattr};
  } else if (std::holds_alternative<op::ListXattrs>(operation)) {
    known = !entry->file.has_xattrs || (content != nullptr && copy_if_known(content->xattr_names, reply));
  } else if (std::holds_alternative<op::ReadLink>(operation)) {
    known = content != nullptr && copy_if_known(content->link_target, reply);
  } else if (const auto* listing = std::get_if<op::ReadDirectory>(&operation)) {
    known = content != nullptr && list(content->listing, *listing, reply);
  }
  return known ? std::optional(std::move(reply)) : std::nullopt;
}

bool MetadataCache::look_up(const Entry& directory, const std::string& name, Reply& reply) {
  if (!directory.content || !is_cacheable_name(name)) return false;
  const Content& content = *directory.content;
  const auto found = content.names.find(name);
  if (found == content.names.end() || found->second == 0) {
    reply = {.status = Status::not_found};
    return found != content.names.end() || content.has_all_names;
  }
  const Entry* child = use(found->second);
  if (child == nullptr || !child->is_leased) return false;
  reply.node = {found->second};
  reply.directory.after = std::exchange(reply.file.after, child->file.attributes);
  return true;
}

bool MetadataCache::list(const Listing& listing, const op::ReadDirectory& wanted, Reply& reply) const {
  auto next = std::ranges::upper_bound(listing.entries, wanted.cookie, {}, &DirectoryEntry::cookie);
  if (wanted.cookie < listing.after_cookie || (next == listing.entries.end() && listing.more)) return false;
  for (; next != listing.entries.end() && reply.entries.size() < std::max(wanted.max_entries, 1U); ++next) {
    DirectoryEntry& entry = reply.entries.emplace_back(*next);
    const LeasedFile* file = wanted.with_attributes ? find(entry.node.inode) : nullptr;
    if (file != nullptr) entry.attributes = file->attributes;
  }
  reply.more_entries = next != listing.entries.end() || listing.more;
  return true;
}

void MetadataCache::charge(Content& content, size_t bytes) {
  content.bytes += bytes;
  content_bytes_ += bytes;
}

MetadataCache::Content& MetadataCache::content_of(Entry& entry) {
  ASSERT(entry.is_leased);
  if (!entry.content) charge(*(entry.content = std::make_unique<Content>()), sizeof(Content));
  return *entry.content;
}

void MetadataCache::drop_content(Entry& entry) {
  if (!entry.content) return;
  ASSERT(content_bytes_ >= entry.content->bytes);
  content_bytes_ -= std::exchange(entry.content, nullptr)->bytes;
}

void MetadataCache::drop_listing(Content& content) {
  content.bytes -= content.listing.bytes;
  content_bytes_ -= content.listing.bytes;
  content.listing = {};
}

void MetadataCache::set_name(Content& content, const std::string& name, uint64_t inode) {
  if (!is_cacheable_name(name)) return;
  if (content.names.insert_or_assign(name, inode).second) charge(content, kCachedItemBytes + name.size());
}

bool MetadataCache::update(const LeasedFile& file, bool has_read_lease, const Request& request, const Reply& reply) {
  if (use(file.inode) == nullptr) {
    entries_.emplace_front().used = clock_.now();
    index_[file.inode] = entries_.begin();
  }
  Entry& entry = entries_.front();
  const Attributes before = std::exchange(entry.file, file).attributes;
  const bool differs = std::exchange(entry.is_leased, has_read_lease) && before.fields() != file.attributes.fields();
  if (has_read_lease && entry.content && before.ctime == file.ctime_before) {
    apply_change(entry, request, reply);
  } else if (!has_read_lease || before.ctime != file.attributes.ctime) {
    drop_content(entry);
  }
  if (file.attributes.type == FileType::none) {
    ASSERT(!entry.content);
    index_.erase(file.inode);
    unread_xattrs_.erase(file.inode);
    entries_.pop_front();
  } else if (has_read_lease) {
    if (file.attributes.is_directory() && !file.has_entries && !(entry.content && entry.content->names.empty()))
      drop_content(entry);
    if (file.attributes.is_directory() && !file.has_entries) content_of(entry).has_all_names = true;
    if (request.node == Node{file.inode}) add_result(entry, request.operation, reply);
    if (file.has_xattrs && !(entry.content && entry.content->xattr_names) && request.caller.smb &&
        std::holds_alternative<op::ReadDirectory>(request.operation))
      unread_xattrs_.insert(file.inode);
  }
  return differs;
}

// The cache has the file as it was just before this client's change.
void MetadataCache::apply_change(Entry& entry, const Request& request, const Reply& reply) {
  const Operation& operation = request.operation;
  if (is_write(operation)) return;
  Content& content = *entry.content;
  drop_listing(content);
  const Node node{entry.file.inode};
  const auto* rename = std::get_if<op::Rename>(&operation);
  if (rename != nullptr && (node == request.node || node == rename->to_directory)) {
    if (node == request.node) set_name(content, rename->name, 0);
    if (node == rename->to_directory) set_name(content, rename->to_name, reply.node.inode);
    return;
  }
  const bool changes_one_name = is_any_of<op::Create, op::Link, op::Remove>(operation);
  if (node != request.node || !changes_one_name) drop_content(entry);
}

void MetadataCache::add_result(Entry& entry, const Operation& operation, const Reply& reply) {
  const auto remember = [&](std::optional<std::string>& place, size_t key_bytes) {
    if (reply.ok()) place = reply.data;
    charge(*entry.content, kCachedItemBytes + key_bytes + reply.data.size());
  };
  const auto* lookup = std::get_if<op::Lookup>(&operation);
  if (lookup != nullptr && (reply.ok() || reply.status == Status::not_found))
    set_name(content_of(entry), lookup->name, reply.ok() ? reply.node.inode : 0);
  const auto* xattr = std::get_if<op::GetXattr>(&operation);
  if (xattr != nullptr && (reply.ok() || reply.status == Status::no_xattr))
    remember(content_of(entry).xattrs[xattr->name], xattr->name.size());
  if (!reply.ok()) return;
  if (const auto* create = std::get_if<op::Create>(&operation))
    set_name(content_of(entry), create->name, reply.node.inode);
  if (const auto* link = std::get_if<op::Link>(&operation)) set_name(content_of(entry), link->name, reply.node.inode);
  if (const auto* remove = std::get_if<op::Remove>(&operation)) set_name(content_of(entry), remove->name, 0);
  if (std::holds_alternative<op::ListXattrs>(operation)) remember(content_of(entry).xattr_names, 0);
  if (std::holds_alternative<op::ReadLink>(operation)) remember(content_of(entry).link_target, 0);
  // The reply's attributes are from before the leader's scan, and the lease's from after it.
  const auto* listing = std::get_if<op::ReadDirectory>(&operation);
  if (listing != nullptr && reply.file.after->ctime == entry.file.attributes.ctime)
    add_listing(content_of(entry), listing->cookie, reply);
}

void MetadataCache::add_listing(Content& content, uint64_t cookie, const Reply& reply) {
  Listing& listing = content.listing;
  if (listing.entries.empty() || listing.entries.back().cookie != cookie ||
      listing.entries.size() > kMaxCachedListing) {
    drop_listing(content);
    listing.after_cookie = cookie;
  }
  for (const DirectoryEntry& entry : reply.entries) {
    listing.entries.push_back({entry.name, entry.node, entry.type, entry.cookie});
    listing.bytes += sizeof entry + entry.name.size();
    charge(content, sizeof entry + entry.name.size());
    if (listing.after_cookie == 0 || entry.attributes) set_name(content, entry.name, entry.node.inode);
  }
  listing.more = reply.more_entries;
  content.has_all_names |= listing.after_cookie == 0 && !listing.more;
}

void MetadataCache::invalidate(uint64_t inode) {
  const auto found = index_.find(inode);
  if (found == index_.end()) return;
  drop_content(*found->second);
  found->second->is_leased = false;
}

void MetadataCache::clear() {
  index_.clear();
  unread_xattrs_.clear();
  entries_.clear();
  content_bytes_ = 0;
}

std::optional<uint64_t> MetadataCache::evict(const std::function<bool(uint64_t)>& is_open) {
  for (size_t left = entries_.size(); left > 0; --left) {
    Entry& oldest = entries_.back();
    if (entries_.size() <= kMaxFiles && content_bytes_ <= kMaxContentBytes && clock_.now() < oldest.used + kMaxIdleTime)
      break;
    const uint64_t inode = oldest.file.inode;
    drop_content(oldest);
    if (is_open(inode)) {
      use(inode);
      continue;
    }
    index_.erase(inode);
    unread_xattrs_.erase(inode);
    entries_.pop_back();
    return inode;
  }
  return std::nullopt;
}

}  // namespace cairn::file
