# fish loads this at the first TAB. lockctl makes the script from its own verbs.
lockctl completion fish | source
