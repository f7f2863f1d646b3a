# librdkafka's Makefile optimises and writes debug information whatever cargo's profile says, which takes minutes.
# .cargo/config.toml has make read this file first. CFLAGS in the environment would also reach other C code.
ifeq ($(OPT_LEVEL),0)
%.o: CFLAGS += -O0
%.o: CXXFLAGS += -O0
endif
ifeq ($(DEBUG),false)
%.o: CFLAGS += -g0
%.o: CXXFLAGS += -g0
endif
