// For variants of many types: their copies, moves and ends are functions of one .cc file. With
// those that std::variant brings, every file that has one in hand compiles them anew, which takes
// it longer than all else.
#pragma once

// Within `struct Type : std::variant<...>`.
#define HF_DECLARE_VALUE(Type)      \
  using variant::variant;           \
  Type();                           \
  Type(const Type&);                \
  Type(Type&&) noexcept;            \
  Type& operator=(const Type&);     \
  Type& operator=(Type&&) noexcept; \
  ~Type()

// In its .cc file.
#define HF_DEFINE_VALUE(Type)                       \
  Type::Type() = default;                           \
  Type::Type(const Type&) = default;                \
  Type::Type(Type&&) noexcept = default;            \
  Type& Type::operator=(const Type& other) {        \
    return *this = Type(other);                     \
  }                                                 \
  Type& Type::operator=(Type&&) noexcept = default; \
  Type::~Type() = default
