// Annotations for a program's ThreadSanitizer, which sees this library's allocations and mutexes
// but not its atomics. The compiler includes this file first, to define shared_ptr's two hooks.
#pragma once

// NOLINTBEGIN(*-reserved-identifier,*-identifier-naming): null in a program without the sanitizer
extern "C" [[gnu::weak]] void __tsan_acquire(void* address);
extern "C" [[gnu::weak]] void __tsan_release(void* address);
extern "C" [[gnu::weak]] void AnnotateIgnoreWritesBegin(const char* file, int line);
extern "C" [[gnu::weak]] void AnnotateIgnoreWritesEnd(const char* file, int line);
#define HF_TELL_SANITIZER(function, ...) ((function) != nullptr ? (function)(__VA_ARGS__) : void())
#define _GLIBCXX_SYNCHRONIZATION_HAPPENS_BEFORE(count) HF_TELL_SANITIZER(__tsan_release, count)
#define _GLIBCXX_SYNCHRONIZATION_HAPPENS_AFTER(count) HF_TELL_SANITIZER(__tsan_acquire, count)
// NOLINTEND(*-reserved-identifier,*-identifier-naming)
