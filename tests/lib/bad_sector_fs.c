// A FUSE file system that covers a directory with itself, except that some pages of one file can't be read. Like a
// disk's bad sector, such a page works again once it has been written.
//
//   bad_sector_fs DIRECTORY FILE OFFSET...
#define _GNU_SOURCE
#define FUSE_USE_VERSION 31
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fuse3/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { kPage = 4096, kMostPages = 16 };

static int covered;
static ino_t bad_inode;
static off_t bad_pages[kMostPages];  // -1: healed
static int bad_count;

static const char* relative(const char* path) { return path[1] == '\0' ? "." : path + 1; }
static int result(long value) { return value < 0 ? -errno : (int)value; }

static int touches_bad_page(int fd, off_t offset, size_t size, int heal) {
  struct stat info;
  int touches = 0;
  for (int i = 0; i < bad_count; ++i) {
    const off_t page = bad_pages[i];
    if (page < 0 || page + kPage <= offset || page >= offset + (off_t)size) continue;
    if (fstat(fd, &info) != 0 || info.st_ino != bad_inode) return 0;
    if (heal) bad_pages[i] = -1;
    touches = 1;
  }
  return touches;
}

static int on_read(const char* path, char* out, size_t size, off_t offset, struct fuse_file_info* file) {
  return touches_bad_page(file->fh, offset, size, 0) ? -EIO : result(pread(file->fh, out, size, offset));
}

static int on_write(const char* path, const char* bytes, size_t size, off_t offset, struct fuse_file_info* file) {
  touches_bad_page(file->fh, offset, size, 1);
  return result(pwrite(file->fh, bytes, size, offset));
}

static int on_create(const char* path, mode_t mode, struct fuse_file_info* file) {
  const int fd = openat(covered, relative(path), file->flags & ~O_DIRECT, mode);
  file->fh = fd;
  return fd < 0 ? -errno : 0;
}

static int on_readdir(const char* path, void* out, fuse_fill_dir_t fill, off_t offset, struct fuse_file_info* file,
                      enum fuse_readdir_flags flags) {
  DIR* directory = fdopendir(openat(covered, relative(path), O_DIRECTORY));
  if (directory == NULL) return -errno;
  for (const struct dirent* entry; (entry = readdir(directory)) != NULL;) fill(out, entry->d_name, NULL, 0, 0);
  return result(closedir(directory));
}

static int on_getattr(const char* path, struct stat* info, struct fuse_file_info* file) {
  return result(fstatat(covered, relative(path), info, AT_SYMLINK_NOFOLLOW));
}

static int on_truncate(const char* path, off_t size, struct fuse_file_info* file) {
  return file == NULL ? -ENOSYS : result(ftruncate(file->fh, size));
}

static int on_fallocate(const char* path, int mode, off_t offset, off_t size, struct fuse_file_info* file) {
  return result(fallocate(file->fh, mode, offset, size));
}

static int on_rename(const char* from, const char* to, unsigned flags) {
  return result(renameat2(covered, relative(from), covered, relative(to), flags));
}

static int on_link(const char* from, const char* to) {
  return result(linkat(covered, relative(from), covered, relative(to), 0));
}

static int on_chmod(const char* path, mode_t mode, struct fuse_file_info* file) {
  return result(fchmodat(covered, relative(path), mode, 0));
}

static int on_open(const char* path, struct fuse_file_info* file) { return on_create(path, 0, file); }
static int on_release(const char* path, struct fuse_file_info* file) { return result(close(file->fh)); }
static int on_mkdir(const char* path, mode_t mode) { return result(mkdirat(covered, relative(path), mode)); }
static int on_unlink(const char* path) { return result(unlinkat(covered, relative(path), 0)); }
static int on_rmdir(const char* path) { return result(unlinkat(covered, relative(path), AT_REMOVEDIR)); }
static int on_statfs(const char* path, struct statvfs* info) { return result(fstatvfs(covered, info)); }

int main(int argc, char** argv) {
  struct stat info;
  // The file stays open, so that no other one gets its inode.
  if (argc < 4 || argc > 3 + kMostPages || (covered = open(argv[1], O_DIRECTORY)) < 0 ||
      fstat(open(argv[2], O_RDONLY), &info) != 0) {
    fprintf(stderr, "usage: bad_sector_fs DIRECTORY FILE OFFSET...\n");
    return 2;
  }
  bad_inode = info.st_ino;
  for (int i = 3; i < argc; ++i) bad_pages[bad_count++] = atoll(argv[i]) / kPage * kPage;
  const struct fuse_operations operations = {
      .getattr = on_getattr, .mkdir = on_mkdir,     .unlink = on_unlink,   .rmdir = on_rmdir,
      .rename = on_rename,   .link = on_link,       .chmod = on_chmod,     .truncate = on_truncate,
      .open = on_open,       .read = on_read,       .write = on_write,     .statfs = on_statfs,
      .release = on_release, .readdir = on_readdir, .create = on_create,   .fallocate = on_fallocate};
  char* arguments[] = {argv[0], "-f", "-s", argv[1]};
  return fuse_main(4, arguments, &operations, NULL);
}
