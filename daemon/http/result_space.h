// G10: the memory for one connection's large results, which wait until it can take their responses.
//
// One write can complete all of a stream's polls at once, each with a large result. A result that
// finds no space is dropped, and its request runs again once space has been reserved for it.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <list>

namespace holdfast::daemon::http {

// A single result may be larger.
constexpr size_t kResultSpaceBytes = size_t{2} * 1024 * 1024;

class ResultSpace {
 public:
  // One request's share, which is initially empty. The space must outlive it.
  class Share {
   public:
    explicit Share(ResultSpace& space) : space_(space) {}
    ~Share() { give_back(); }
    KJ_DISALLOW_COPY(Share);

    // Returns false if that needs more than is free, or if other requests are waiting for space.
    bool try_grow_to(size_t bytes);
    // Gives the present share back, and waits for this much, in order of arrival.
    kj::Promise<void> wait_for(size_t bytes);

   private:
    friend class ResultSpace;
    void give_back();

    ResultSpace& space_;
    size_t bytes_ = 0;
    size_t wanted_ = 0;  // 0 unless it is waiting
    std::list<Share*>::iterator place_;
    kj::Own<kj::PromiseFulfiller<void>> granted_;
  };

 private:
  bool fits(const Share& share, size_t bytes) const;
  void resize(Share& share, size_t bytes);
  void serve_waiting();

  size_t used_ = 0;
  std::list<Share*> waiting_;
};

}  // namespace holdfast::daemon::http
