// For tests that prove that no behaviour depends on the wording of an error.
#pragma once

namespace cairn {

// While it is on, each Error that any thread makes has random capitals in place of its message. Equal messages stay
// equal, and a copy keeps the message of its original. The length stays too, so that a simulated network behaves the
// same with and without it.
void scramble_error_messages(bool is_on) noexcept;

}  // namespace cairn
