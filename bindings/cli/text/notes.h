// The notes are declared in verb.h.
#pragma once
