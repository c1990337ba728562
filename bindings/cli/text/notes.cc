// The notes are defined in verb.cc.
