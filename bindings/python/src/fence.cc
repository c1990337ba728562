#include "bindings/python/src/fence.h"

#include <holdfast/fence.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "bindings/python/src/methods.h"
#include "bindings/python/src/wait.h"

namespace py = pybind11;

namespace holdfast::python {
namespace {

// What an admission ends with: with a `with` statement, or with its last reference.
struct Admission {
  std::optional<FileFence::Admitted> admitted;
};

FileFence::Marks marks_named(const std::string& name) {
  if (name == "attribute") return FileFence::Marks::attribute;
  if (name == "sidecar") return FileFence::Marks::sidecar;
  return FileFence::Marks::automatic;
}

FileFence new_file_fence(const std::string& file, const std::string& marks) {
  return FileFence(file, marks_named(marks));
}

std::shared_ptr<Admission> admit(FileFence& fence, std::string lock, uint64_t token, Mode mode) {
  auto work = [fence, lock = std::move(lock), token, mode] {
    return fence.admit(lock, token, mode);
  };
  return std::make_shared<Admission>(Admission{await_work<FileFence::Admitted>(std::move(work))});
}

void end_admission(Admission& admission) {
  admission.admitted.reset();
}

void replace(FileFence& fence, std::string lock, uint64_t token, std::string contents, Mode mode) {
  auto work = [fence, lock = std::move(lock), token, contents = std::move(contents), mode] {
    fence.replace(lock, token, contents, mode);
    return true;
  };
  await_work<bool>(std::move(work));
}

}  // namespace

void define_file_fence(py::module_& module) {
  add_class<Admission>(module, "Admission", {{"end", entry<end_admission>}});
  add_class<FileFence>(module, "FileFence", {{"admit", entry<admit>}, {"replace", entry<replace>}});
  add_functions(module, {{"new_file_fence", entry<new_file_fence>}});
}

}  // namespace holdfast::python
