"""The commands. Each that changes the cell has a function `plan`, which changes nothing."""
