// Cleanup: a transaction of a recipe that must happen, such as the removal of a leased key.
//
// Once started, it goes on without Python: the caller may be interrupted, and its loop may be busy.
// It is sent again until the cell has applied it or the session is over. So it must bear being
// applied twice. Like a Request, it exists before the change that it undoes.
#pragma once

#include <holdfast/holdfast.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <vector>

#include "bindings/python/src/pending.h"

namespace holdfast::python {

struct Txn {
  std::vector<Compare> compare;
  std::vector<TxnOp> then;
  std::vector<TxnOp> orelse;
};

class Cleanup : public ProcessBound, public std::enable_shared_from_this<Cleanup> {
 public:
  Cleanup(Cell cell, Session session, Txn txn);

  // True if the compares held. A refusal for want of rights ends it, though the attempts go on.
  const PendingPtr outcome = new_pending();

  // Sends the change that this cleanup undoes, once. The cleanup never overtakes the change.
  void send_change(Txn change, Callback<TxnResult> done);
  // Twice is fine. In a forked child it does nothing.
  void start();

 private:
  void send();
  void on_error(const Error& error);
  void finish(ResultPtr result, const Error* error);

  Cell cell_;
  Session session_;
  const Txn txn_;
  milliseconds pause_;  // only the cell's thread uses it
  std::atomic<bool> has_outcome_{false};
  std::mutex mutex_;
  // Under the mutex.
  bool is_started_ = false;
  bool is_change_under_way_ = false;
};

}  // namespace holdfast::python
