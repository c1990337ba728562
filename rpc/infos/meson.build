# What nodes tell, as the plain structs of holdfast.h.
