# librdkafka's Makefile optimises whatever cargo's profile says, which takes minutes. .cargo/config.toml has make read this
# file first. CFLAGS in the environment would also reach the C code that the profile does optimise, such as the allocator.
ifeq ($(OPT_LEVEL),0)
%.o: CFLAGS += -O0 -g0
%.o: CXXFLAGS += -O0 -g0
endif
