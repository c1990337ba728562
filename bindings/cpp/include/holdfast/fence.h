// Holdfast's fences: what stands in front of the writes to a resource, so that a former holder's
// come too late (M. Burrows, "The Chubby lock service", OSDI'06, 2.4: sequencers).
//
// A fence remembers, of each lock and mode, the greatest token that it has admitted, and refuses a
// token if a greater one was admitted in a mode that doesn't go together with its own: shared
// holders pass in any order, and an exclusive one fences all before it. Tokens of one lock only
// compare with each other, so a resource that several locks guard is asked for each of them.
//
//   Fence         in memory: for a resource that ends with the process
//   FileFence     beside a file and on it: for files that several processes of one machine write
//   SqliteFence   in a table, in the transaction that it guards: <holdfast/sqlite_fence.h>
//
// No fence takes a floating-point number for a token: above 2^53 it is rounded, and an old token
// could pass for a new one.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>

#include <holdfast/holdfast.h>

namespace holdfast {

namespace detail {
template <class Number>
using IfFloating = std::enable_if_t<std::is_floating_point_v<Number>>;
}  // namespace detail

// The greatest tokens that were admitted of one lock, by mode; 0: none.
using FenceMarks = std::array<uint64_t, 6>;

// The rule itself, for a fence of your own: raises `marks`, or throws `fenced` and leaves them.
// invalid_argument: `token` is 0 or above 2^63 - 1, which no grant has.
HOLDFAST_API void admit_token(FenceMarks& marks, std::string_view lock, uint64_t token,
                              Mode mode = Mode::exclusive);
template <class Number, class = detail::IfFloating<Number>>
void admit_token(FenceMarks&, std::string_view, Number, Mode = Mode::exclusive) = delete;

// In memory: it forgets when its process ends, and is usable from several threads. A forked child
// has a copy of its own.
class HOLDFAST_API Fence {
 public:
  Fence();
  ~Fence();
  Fence(const Fence&) = delete;
  Fence& operator=(const Fence&) = delete;
  void admit(std::string_view lock, uint64_t token, Mode mode = Mode::exclusive);  // fenced
  template <class Number, class = detail::IfFloating<Number>>
  void admit(std::string_view, Number, Mode = Mode::exclusive) = delete;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

// Guards a file that several processes write: `file` stays locked (flock) from the look at its
// marks until the write is done, so that no write of a former holder lands after a newer one's.
// The marks are durable before a write begins. Usable from several threads; every process must use
// a fence, and a file system whose flock() reaches all of them.
class HOLDFAST_API FileFence {
 public:
  // Where marks are written. They are read from both places in any case.
  enum class Marks {
    automatic,  // both places, or the only one that the caller can write
    attribute,  // "user.holdfast.fence" on the file: lost when another program replaces the file
    sidecar,    // `file`.fence, with the owner and the permissions of the file
  };

  // A file that isn't there comes to be, empty, at the first admission.
  explicit FileFence(const std::string& file, Marks marks = Marks::automatic);

  // While it lives nobody else is admitted to the file: write, then let it go. It belongs to
  // its process: the copy in a forked child admits to nothing, and its end has no effect.
  class HOLDFAST_API Admitted {
   public:
    Admitted(Admitted&& other) noexcept;
    Admitted& operator=(Admitted&& other) noexcept;
    ~Admitted();

   private:
    friend class FileFence;
    explicit Admitted(int group) : group_(group) {}
    int group_;  // of the descriptors that hold the locks; -1: none
  };
  // Waits until the previous admission has ended, also one of the calling thread. Errors: fenced;
  // permission_denied; invalid_argument (no such directory, a lock name with a line end);
  // resource_exhausted (a full disk); internal (the file system's, or marks that can't be read).
  [[nodiscard]] Admitted admit(std::string_view lock, uint64_t token,
                               Mode mode = Mode::exclusive) const;
  template <class Number, class = detail::IfFloating<Number>>
  void admit(std::string_view, Number, Mode = Mode::exclusive) const = delete;

  // Puts a file with these bytes in the place of `file`, whole or not at all, durable when it
  // returns. It keeps the owner, group, mode, access list and user attributes of the old one. Only
  // root can give a file away: any other caller becomes its owner. The old file is locked only
  // while the two change places.
  void replace(std::string_view lock, uint64_t token, std::string_view bytes,
               Mode mode = Mode::exclusive) const;
  template <class Number, class = detail::IfFloating<Number>>
  void replace(std::string_view, Number, std::string_view, Mode = Mode::exclusive) const = delete;

 private:
  std::string file_;
  Marks marks_;
};

}  // namespace holdfast
