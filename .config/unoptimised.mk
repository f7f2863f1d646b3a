# librdkafka's Makefile optimises whatever cargo's profile says, which takes minutes. `./dev` has make read this file first.
# CFLAGS in the environment would also reach the C code that the profile does optimise, such as the allocator.
%.o: CFLAGS += -O0 -g0
%.o: CXXFLAGS += -O0 -g0
