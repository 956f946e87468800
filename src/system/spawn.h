// Starting other programs. posix_spawn() is used because fork() would copy the page tables of a node's whole arena.
#pragma once

#include <sys/types.h>

#include <expected>
#include <optional>
#include <string>
#include <vector>

namespace cairn::system {

// A path as it is, or a name looked up in PATH and in the system's folders. None: it is not there, or not executable.
std::optional<std::string> find_program(const std::string& name);
// The path that one of Cairn's programs has if it is installed with the running one.
std::string program_beside(const std::string& name);

// The list that exec() takes. It points into `words`.
std::vector<char*> c_strings(std::vector<std::string>& words);

struct SpawnOptions {
  // The child's standard streams; -1: those of this process.
  int input = -1;
  int output = -1;
  int errors = -1;
  std::optional<std::vector<std::string>> environment{};  // "NAME=value"; none: that of this process
  // It gets a process group of its own, which Ctrl-C does not reach, no blocked signals and no other descriptors.
  bool is_detached = false;
};

// The first word is the program, which is looked up in PATH. The error is an errno value.
std::expected<pid_t, int> spawn(std::vector<std::string> command, SpawnOptions options);

// Waits for a child. If a signal has ended it, returns 128 plus the signal's number, as shells do.
int wait_for_exit(pid_t child);

}  // namespace cairn::system
