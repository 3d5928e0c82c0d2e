#include "go_asm.h"
#include "textflag.h"

TEXT ·Biased(SB), NOSPLIT, $0-24
	MOVQ a+0(FP), AX
	ADDQ b+8(FP), AX
	ADDQ $const_bias, AX
	MOVQ AX, ret+16(FP)
	RET
