//! The instruction builder.

use crate::{
    constant::{fold, integer, literal, signed},
    ffi::{Array, Bool, Text, Unused},
    global,
    instruction::{Instruction, ORDERINGS, details, set_flags},
    metadata::Metadata,
    types::{Shape, Type},
    value::{self, Kind, Value},
};

#[derive(Default)]
pub(crate) struct Builder {
    block: Option<Value>,
    /// The position of the next instruction in the block. `None` is the end.
    position: Option<usize>,
    location: Option<Metadata>,
}

/// Returns an operand for the placeholder `T`.
fn only_type(ty: Type) -> Value {
    literal(ty, "type")
}

/// Returns an operand for the placeholder `%` that is spelled as a keyword.
fn word(text: &str) -> Value {
    literal(Shape::Token.intern(), text)
}

fn has_opcode(value: Value, opcodes: &[&str]) -> bool {
    value.instruction().is_some_and(|instruction| opcodes.contains(&instruction.opcode))
}

fn with_ordering(value: Value, single_thread: Bool, orderings: &[usize]) -> Value {
    let scope = single_thread.get().then_some("syncscope(\"singlethread\")");
    let words = scope.into_iter().chain(orderings.iter().map(|number| ORDERINGS[*number]));
    details(value).suffix.replace(words.flat_map(|word| [" ", word]).collect());
    value
}

impl Builder {
    /// Creates a builder that appends to a block, but before its terminator.
    pub(crate) fn before_terminator(block: Value) -> Self {
        #[rustfmt::skip]
        let terminators = [
            "ret", "br", "switch", "unreachable", "invoke", "callbr", "resume", "cleanupret",
            "catchret",
        ];
        let instructions = block.block().instructions.borrow();
        let last = instructions.back().filter(|last| has_opcode(last, &terminators));
        Self { block: Some(block), position: last.map(|_| instructions.len() - 1), location: None }
    }

    fn add(
        &mut self,
        result: Type,
        opcode: &'static str,
        template: &'static str,
        operands: &[Value],
    ) -> Value {
        let instruction = Instruction::new(opcode, template, operands, self.location);
        let value = value::new(result, Kind::Instruction(instruction), "");
        let mut all =
            self.block.expect("the builder has a position").block().instructions.borrow_mut();
        match &mut self.position {
            Some(position) => all.insert(std::mem::replace(position, *position + 1), value),
            None => all.push_back(value),
        }
        value
    }

    /// Adds an instruction without a result.
    pub(crate) fn effect(
        &mut self,
        opcode: &'static str,
        template: &'static str,
        operands: &[Value],
    ) -> Value {
        self.add(Shape::Void.intern(), opcode, template, operands)
    }

    fn cast(&mut self, opcode: &'static str, value: Value, to: Type) -> Value {
        match (opcode, value.integer()) {
            _ if value.ty == to => value,
            // Some arguments of intrinsics must be constants.
            ("trunc" | "zext", Some(number)) => integer(to, number),
            ("sext", Some(number)) if to.bits() <= 128 => {
                integer(to, signed(number, value.ty.bits()).cast_unsigned())
            }
            _ => self.add(to, opcode, "$ to R", &[value]),
        }
    }

    fn binary(&mut self, opcode: &'static str, left: Value, right: Value) -> Value {
        match fold(opcode, left, right) {
            Some(number) => integer(left.ty, number),
            None => self.add(left.ty, opcode, "$, %", &[left, right]),
        }
    }

    fn compare(
        &mut self,
        opcode: &'static str,
        predicate: &str,
        left: Value,
        right: Value,
    ) -> Value {
        let result = left.ty.with_scalar(Type::integer(1));
        match fold(predicate, left, right) {
            Some(number) => integer(result, number),
            None => self.add(result, opcode, "% $, %", &[word(predicate), left, right]),
        }
    }

    pub(crate) fn call(&mut self, ty: Type, callee: Value, arguments: &[Value]) -> Value {
        self.add(ty.signature().0, "call", "C", &[&[only_type(ty), callee], arguments].concat())
    }

    fn pad(&mut self, opcode: &'static str, parent: Option<Value>, arguments: &[Value]) -> Value {
        let operands = [&[parent.unwrap_or(word("none"))], arguments].concat();
        self.add(Shape::Token.intern(), opcode, "within % [*]", &operands)
    }
}

macro_rules! binary {
    ($($name:ident: $opcode:literal $($flag:literal)?,)*) => { api! { $(
        fn $name(builder: &mut Builder, left: Value, right: Value, _: Text) -> Value {
            let value = builder.binary($opcode, left, right);
            set_flags(value, &[$($flag)?], true);
            value
        }
    )* } };
}

binary! {
    LLVMBuildAdd: "add", LLVMBuildNSWAdd: "add" "nsw", LLVMBuildNUWAdd: "add" "nuw",
    LLVMBuildSub: "sub", LLVMBuildNSWSub: "sub" "nsw", LLVMBuildNUWSub: "sub" "nuw",
    LLVMBuildMul: "mul", LLVMBuildNSWMul: "mul" "nsw", LLVMBuildNUWMul: "mul" "nuw",
    LLVMBuildUDiv: "udiv", LLVMBuildExactUDiv: "udiv" "exact", LLVMBuildURem: "urem",
    LLVMBuildSDiv: "sdiv", LLVMBuildExactSDiv: "sdiv" "exact", LLVMBuildSRem: "srem",
    LLVMBuildFAdd: "fadd", LLVMBuildFSub: "fsub", LLVMBuildFMul: "fmul",
    LLVMBuildFDiv: "fdiv", LLVMBuildFRem: "frem",
    LLVMBuildShl: "shl", LLVMBuildLShr: "lshr", LLVMBuildAShr: "ashr",
    LLVMBuildAnd: "and", LLVMBuildOr: "or", LLVMBuildXor: "xor",
}

macro_rules! casts {
    ($($name:ident: $opcode:literal,)*) => { api! { $(
        fn $name(builder: &mut Builder, value: Value, to: Type, _: Text) -> Value {
            builder.cast($opcode, value, to)
        }
    )* } };
}

casts! {
    LLVMBuildTrunc: "trunc", LLVMBuildZExt: "zext", LLVMBuildSExt: "sext",
    LLVMBuildFPToUI: "fptoui", LLVMBuildFPToSI: "fptosi", LLVMBuildFPTrunc: "fptrunc",
    LLVMBuildUIToFP: "uitofp", LLVMBuildSIToFP: "sitofp", LLVMBuildFPExt: "fpext",
    LLVMBuildPtrToInt: "ptrtoint", LLVMBuildIntToPtr: "inttoptr", LLVMBuildBitCast: "bitcast",
}

// The position of the builder.
api! {
    fn LLVMCreateBuilderInContext(_: Unused) -> Box<Builder> { Box::default() }
    fn LLVMDisposeBuilder(_: Box<Builder>) {}
    fn LLVMGetInsertBlock(builder: &Builder) -> Option<Value> { builder.block }
    fn LLVMGetCurrentDebugLocation2(builder: &Builder) -> Option<Metadata> { builder.location }
    fn LLVMSetCurrentDebugLocation2(builder: &mut Builder, new: Option<Metadata>) {
        builder.location = new
    }

    fn LLVMPositionBuilderAtEnd(builder: &mut Builder, block: Value) {
        builder.block = Some(block);
        builder.position = None;
    }

    fn LLVMRustPositionBuilderAtStart(builder: &mut Builder, block: Value) {
        let must_lead =
            |value: &&Value| has_opcode(value, &["phi", "landingpad", "cleanuppad", "catchpad"]);
        builder.block = Some(block);
        builder.position =
            Some(block.block().instructions.borrow().iter().take_while(must_lead).count());
    }
}

// Arithmetic.
api! {
    fn LLVMBuildNeg(builder: &mut Builder, value: Value, _: Text) -> Value {
        builder.add(value.ty, "sub", "R zeroinitializer, %", &[value])
    }

    fn LLVMBuildNot(builder: &mut Builder, value: Value, _: Text) -> Value {
        builder.binary("xor", value, integer(value.ty, u128::MAX))
    }

    fn LLVMBuildFNeg(builder: &mut Builder, value: Value, _: Text) -> Value {
        builder.add(value.ty, "fneg", "$", &[value])
    }

    fn LLVMBuildPointerCast(builder: &mut Builder, value: Value, to: Type, _: Text) -> Value {
        builder.cast(if to.bits() == 0 { "addrspacecast" } else { "ptrtoint" }, value, to)
    }

    fn LLVMBuildIntCast2(
        builder: &mut Builder, value: Value, to: Type, signed: Bool, _: Text,
    ) -> Value {
        let extension = if signed.get() { "sext" } else { "zext" };
        builder.cast(if value.ty.bits() > to.bits() { "trunc" } else { extension }, value, to)
    }

    fn LLVMBuildICmp(
        builder: &mut Builder, kind: usize, left: Value, right: Value, _: Text,
    ) -> Value {
        // `LLVMIntPredicate` starts at 32.
        let kinds = ["eq", "ne", "ugt", "uge", "ult", "ule", "sgt", "sge", "slt", "sle"];
        builder.compare("icmp", kinds[kind - 32], left, right)
    }

    fn LLVMBuildFCmp(
        builder: &mut Builder, kind: usize, left: Value, right: Value, _: Text,
    ) -> Value {
        let kinds = [
            "false", "oeq", "ogt", "oge", "olt", "ole", "one", "ord", "uno", "ueq", "ugt", "uge",
            "ult", "ule", "une", "true",
        ];
        builder.compare("fcmp", kinds[kind], left, right)
    }

    fn LLVMBuildSelect(
        builder: &mut Builder, test: Value, yes: Value, no: Value, _: Text,
    ) -> Value {
        builder.add(yes.ty, "select", "*", &[test, yes, no])
    }
}

// Vectors and structs.
api! {
    fn LLVMBuildExtractElement(builder: &mut Builder, from: Value, index: Value, _: Text) -> Value {
        builder.add(from.ty.element(0), "extractelement", "*", &[from, index])
    }

    fn LLVMBuildInsertElement(
        builder: &mut Builder, to: Value, new: Value, index: Value, _: Text,
    ) -> Value {
        builder.add(to.ty, "insertelement", "*", &[to, new, index])
    }

    fn LLVMBuildShuffleVector(
        builder: &mut Builder, low: Value, high: Value, mask: Value, _: Text,
    ) -> Value {
        // rustc passes zeros of any type, which only LLVM's parser refuses.
        let ty = mask.ty.with_scalar(Type::integer(32));
        let mask = value::new(ty, Kind::Constant, mask.text.get());
        builder.add(
            mask.ty.with_scalar(low.ty.element(0)),
            "shufflevector",
            "*",
            &[low, high, mask],
        )
    }

    fn LLVMBuildExtractValue(builder: &mut Builder, from: Value, index: usize, _: Text) -> Value {
        builder.add(
            from.ty.element(index),
            "extractvalue",
            "$, %",
            &[from, word(&index.to_string())],
        )
    }

    fn LLVMBuildInsertValue(
        builder: &mut Builder, to: Value, new: Value, index: usize, _: Text,
    ) -> Value {
        builder.add(to.ty, "insertvalue", "$, $, %", &[to, new, word(&index.to_string())])
    }
}

// Memory.
api! {
    fn LLVMBuildAlloca(builder: &mut Builder, ty: Type, _: Text) -> Value {
        builder.add(Type::pointer(), "alloca", "T", &[only_type(ty)])
    }

    fn LLVMBuildLoad2(builder: &mut Builder, ty: Type, from: Value, _: Text) -> Value {
        builder.add(ty, "load", "R, $", &[from])
    }

    fn LLVMBuildStore(builder: &mut Builder, value: Value, to: Value) -> Value {
        builder.effect("store", "*", &[value, to])
    }

    fn LLVMBuildVAArg(builder: &mut Builder, list: Value, ty: Type, _: Text) -> Value {
        builder.add(ty, "va_arg", "$, R", &[list])
    }

    fn LLVMBuildGEPWithNoWrapFlags(
        builder: &mut Builder, ty: Type, base: Value, indices: Array<Value>, len: usize, _: Text,
        flags: u32,
    ) -> Value {
        let operands = [&[only_type(ty), base], indices.get(len)].concat();
        let value = builder.add(base.ty, "getelementptr", "T, *", &operands);
        for (bit, flag) in (0..).zip(["inbounds", "nusw", "nuw"]) {
            set_flags(value, &[flag], flags >> bit & 1 == 1);
        }
        value
    }

    fn LLVMBuildAtomicCmpXchg(
        builder: &mut Builder, at: Value, old: Value, new: Value, success: usize, failure: usize,
        single_thread: Bool,
    ) -> Value {
        let value =
            builder.add(Type::pair(old.ty, Type::integer(1)), "cmpxchg", "*", &[at, old, new]);
        with_ordering(value, single_thread, &[success, failure])
    }

    fn LLVMBuildAtomicRMW(
        builder: &mut Builder, kind: usize, at: Value, operand: Value, ordering: usize,
        single_thread: Bool,
    ) -> Value {
        let kinds =
            ["xchg", "add", "sub", "and", "nand", "or", "xor", "max", "min", "umax", "umin"];
        let value = builder.add(operand.ty, "atomicrmw", "% *", &[word(kinds[kind]), at, operand]);
        with_ordering(value, single_thread, &[ordering])
    }

    fn LLVMBuildFence(
        builder: &mut Builder, ordering: usize, single_thread: Bool, _: Text,
    ) -> Value {
        with_ordering(builder.effect("fence", "", &[]), single_thread, &[ordering])
    }
}

// Control flow.
api! {
    fn LLVMBuildRetVoid(builder: &mut Builder) -> Value { builder.effect("ret", "void", &[]) }
    fn LLVMBuildRet(builder: &mut Builder, value: Value) -> Value {
        builder.effect("ret", "$", &[value])
    }
    fn LLVMBuildBr(builder: &mut Builder, to: Value) -> Value { builder.effect("br", "$", &[to]) }
    fn LLVMBuildUnreachable(builder: &mut Builder) -> Value {
        builder.effect("unreachable", "", &[])
    }
    fn LLVMBuildPhi(builder: &mut Builder, ty: Type, _: Text) -> Value {
        builder.add(ty, "phi", "R P", &[])
    }

    fn LLVMBuildCondBr(builder: &mut Builder, test: Value, yes: Value, no: Value) -> Value {
        builder.effect("br", "*", &[test, yes, no])
    }

    fn LLVMBuildSwitch(builder: &mut Builder, value: Value, default: Value, _: usize) -> Value {
        builder.effect("switch", "$, $ [S]", &[value, default])
    }

    fn LLVMBuildCallWithOperandBundles(
        builder: &mut Builder, ty: Type, callee: Value, arguments: Array<Value>, len: usize,
        bundles: Array<Value>, bundles_len: usize, _: Text,
    ) -> Value {
        let value = builder.call(ty, callee, arguments.get(len));
        details(value).funclet.set(bundles.get(bundles_len).first().copied());
        value
    }

    // Inline assembly that can jump to labels.
    fn LLVMBuildCallBr(
        builder: &mut Builder, ty: Type, callee: Value, next: Value, labels: Array<Value>,
        labels_len: usize, arguments: Array<Value>, len: usize, _: Unused, _: Unused, _: Text,
    ) -> Value {
        let template = format!("C to < [{}]", vec!["<"; labels_len].join(", ")).leak();
        let call = [&[only_type(ty), callee], arguments.get(len)].concat();
        let operands = [&call[..], &[next], labels.get(labels_len)].concat();
        builder.add(ty.signature().0, "callbr", template, &operands)
    }
}

// Exceptions. Linux has landing pads. WebAssembly has funclets, for foreign functions that unwind.
api! {
    fn LLVMBuildLandingPad(
        builder: &mut Builder, ty: Type, personality: Option<Value>, _: usize, _: Text,
    ) -> Value {
        if let Some(personality) = personality {
            let function = builder.block.expect("the builder has a position").block().function;
            global::set_personality(function, personality);
        }
        builder.add(ty, "landingpad", "R", &[])
    }

    fn LLVMSetCleanup(pad: Value, is_cleanup: Bool) {
        if is_cleanup.get() {
            details(pad).suffix.borrow_mut().insert_str(0, " cleanup");
        }
    }

    fn LLVMAddClause(pad: Value, clause: Value) {
        let text = match clause.ty.shape() {
            // LLVM's parser would take `[]` for an undefined value.
            Shape::Array(_, 0) => format!(" filter {} zeroinitializer", clause.ty),
            Shape::Array(..) => format!(" filter {}", clause.typed()),
            _ => format!(" catch {}", clause.typed()),
        };
        details(pad).suffix.borrow_mut().push_str(&text)
    }

    fn LLVMBuildResume(builder: &mut Builder, exception: Value) -> Value {
        builder.effect("resume", "$", &[exception])
    }

    // The only bundle for WebAssembly is `funclet`, which has one operand.
    fn LLVMCreateOperandBundle(
        tag: Text, tag_len: usize, operands: Array<Value>, len: usize,
    ) -> Value {
        assert_eq!(tag.str(tag_len), "funclet");
        operands.get(len)[0]
    }

    fn LLVMDisposeOperandBundle(_: Value) {}

    fn LLVMBuildInvokeWithOperandBundles(
        builder: &mut Builder, ty: Type, callee: Value, arguments: Array<Value>, len: usize,
        next: Value, unwind: Value, bundles: Array<Value>, bundles_len: usize, _: Text,
    ) -> Value {
        let operands = [&[only_type(ty), callee], arguments.get(len), &[next, unwind]].concat();
        let value = builder.add(ty.signature().0, "invoke", "C to < unwind <", &operands);
        details(value).funclet.set(bundles.get(bundles_len).first().copied());
        value
    }

    fn LLVMBuildCleanupPad(
        builder: &mut Builder, parent: Option<Value>, arguments: Array<Value>, len: usize, _: Text,
    ) -> Value {
        builder.pad("cleanuppad", parent, arguments.get(len))
    }

    fn LLVMBuildCatchPad(
        builder: &mut Builder, parent: Value, arguments: Array<Value>, len: usize, _: Text,
    ) -> Value {
        builder.pad("catchpad", Some(parent), arguments.get(len))
    }

    fn LLVMBuildCleanupRet(builder: &mut Builder, pad: Value, unwind: Option<Value>) -> Value {
        match unwind {
            Some(block) => builder.effect("cleanupret", "from % unwind $", &[pad, block]),
            None => builder.effect("cleanupret", "from % unwind to caller", &[pad]),
        }
    }

    fn LLVMBuildCatchRet(builder: &mut Builder, pad: Value, to: Value) -> Value {
        builder.effect("catchret", "from % to $", &[pad, to])
    }

    fn LLVMBuildCatchSwitch(
        builder: &mut Builder, parent: Option<Value>, unwind: Option<Value>, _: usize, _: Text,
    ) -> Value {
        let template = unwind.map_or("within % [*] unwind to caller", |_| "within % [*] unwind <");
        let operands = [&[parent.unwrap_or(word("none"))], unwind.as_slice()].concat();
        builder.add(Shape::Token.intern(), "catchswitch", template, &operands)
    }
}
