// A doubly linked list whose links lie in its elements: O(1) removal, no allocation, no ownership.
#pragma once

#include <cstddef>

namespace holdfast::locks {

template <class T>
struct ListLink {
  T* previous = nullptr;
  T* next = nullptr;
};

// T has an array `links` of ListLink<T>; `kLink` says which of them this list uses. Most locks
// and leases have lists, so a list is one pointer: the `previous` of its front is its back.
template <class T, size_t kLink>
class IntrusiveList {
 public:
  bool empty() const { return front_ == nullptr; }
  T* front() const { return front_; }
  static T* next(const T* element) { return element->links[kLink].next; }

  void push_back(T* element) {
    T* const back = empty() ? element : front_->links[kLink].previous;
    element->links[kLink] = {back, nullptr};
    (empty() ? front_ : back->links[kLink].next) = element;
    front_->links[kLink].previous = element;
  }
  // `element` is in this list.
  void remove(T* element) {
    ListLink<T>& link = element->links[kLink];
    (link.next != nullptr ? link.next : front_)->links[kLink].previous = link.previous;
    (element != front_ ? link.previous->links[kLink].next : front_) = link.next;
    link = {};
  }

 private:
  T* front_ = nullptr;
};

}  // namespace holdfast::locks
