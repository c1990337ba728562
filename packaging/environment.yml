# What `./dev up` and `./dev test` take from conda-forge where the system's packages won't do.
# The compiler and the libraries have the versions that were tested together: left free, the solver
# pairs spdlog with a fmt that it can't be compiled with.
channels:
  - conda-forge
dependencies:
  # The build. With an older sysroot, lockctl lacks _Fork, close_range and more.
  - binutils>=2.40
  - ccache>=4.7
  - cmake>=3.25  # only its files tell Meson where toml++ is
  - gxx=16
  - meson>=1.0
  - ninja>=1.11
  - pkg-config>=0.29
  - sysroot_linux-64=2.34
  # The libraries.
  - capnproto=1.5
  - cli11=2.4  # with 2.7, lockctl words its help and some errors otherwise
  - doctest=2.5
  - fmt=12.1
  - libboost-headers=1.83  # with 1.91, a chunk's overlong size line gets another error
  - libsqlite>=3.40,<4
  - libutf8proc=2.11
  - libuv=1.52
  - mimalloc=3.4
  - nlohmann_json=3.12
  - openssl=3
  - prometheus-cpp=1.3
  - pybind11=3.1
  - python=3.13
  - spdlog=1.17
  - tomlplusplus=3.3
  - xxhash=0.8
  - zlib=1.3
  # The tests.
  - bash-completion>=2.11
  - curl>=7.82
  - diffutils>=3.8
  - fastapi-core>=0.92
  - findutils>=4.6
  - fish>=3.6
  - gevent>=22.10
  - git>=2.39
  - gunicorn>=20.1
  - jq>=1.6
  - jsonschema>=4.10
  - procps-ng>=4.0
  - prometheus_client>=0.16
  - pytest>=7.2
  - setuptools>=66
  - strace>=6.1
  - util-linux>=2.38
  - websockets>=10.4
  - xz>=5.4
  - zsh>=5.9
