// Passkey: a parameter of this type lets only `Part` call the function, which then needs no friend.
#pragma once

namespace bellhop {

template <typename Part>
class Passkey {
  friend Part;
  Passkey() = default;
};

}  // namespace bellhop
