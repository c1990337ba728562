# A data directory is restored with its log applied, as lockcore/node does it.
lockctl_deps += node_dep
