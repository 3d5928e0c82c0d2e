#include "go_asm.h"
#include "textflag.h"

TEXT ·Biased(SB), NOSPLIT, $0-24
	Get SP
	I64Load a+0(FP)
	I64Load b+8(FP)
	I64Add
	I64Const $const_bias
	I64Add
	I64Store ret+16(FP)
	RET
