// Cleanup: a recipe's transaction that must eventually run, such as the removal of a leased key.
//
// Once started, it runs without Python, since the caller may be interrupted or its loop busy. It is
// retried until the cell has applied it or the session is over, so it must be idempotent. Like a
// Request, it is created before the change that it undoes.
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

  // Resolves to whether the compares held, or to a permission error, after which retries continue.
  const PendingPtr outcome = new_pending();

  // Sends the change that this cleanup undoes, once. The cleanup never overtakes the change.
  void send_change(Txn change, Callback<TxnResult> done);
  // Idempotent. Does nothing in a forked child.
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
  // Guarded by mutex_.
  bool is_started_ = false;
  bool is_change_under_way_ = false;
};

}  // namespace holdfast::python
