//! Finds references in function bodies. A reference is an instruction that refers to a function,
//! global or type by index.
//!
//! To compare two functions, it is enough to find their references. The functions are equivalent if
//! the bytes between the references are equal, and the references point to the same parts. Finding
//! references is several times faster than decoding every instruction.

use wasmparser::{
    BlockType, FunctionBody, Operator, OperatorsReader, VisitOperator, VisitSimdOperator,
};

/// The part that an instruction refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reference {
    Function(u32),
    Global(u32),
    /// The type of a block, or of a function that is called through a table.
    Type {
        ty: u32,
        table: u32,
    },
}

impl Reference {
    /// Returns the reference in an instruction, if any.
    pub(super) fn from_operator(op: &Operator<'_>) -> Option<Self> {
        match *op {
            Operator::Call { function_index }
            | Operator::ReturnCall { function_index }
            | Operator::RefFunc { function_index } => Some(Self::Function(function_index)),
            Operator::GlobalGet { global_index } | Operator::GlobalSet { global_index } => {
                Some(Self::Global(global_index))
            }
            Operator::CallIndirect { type_index: ty, table_index: table }
            | Operator::ReturnCallIndirect { type_index: ty, table_index: table } => {
                Some(Self::Type { ty, table })
            }
            Operator::Block { blockty } | Operator::Loop { blockty } | Operator::If { blockty } => {
                Self::from_block(blockty)
            }
            _ => None,
        }
    }

    fn from_block(ty: BlockType) -> Option<Self> {
        match ty {
            BlockType::FuncType(ty) => Some(Self::Type { ty, table: 0 }),
            BlockType::Empty | BlockType::Type(_) => None,
        }
    }
}

/// The references in a function, in order.
pub(super) struct References<'a> {
    operators: OperatorsReader<'a>,
}

impl<'a> References<'a> {
    pub(super) fn new(body: &FunctionBody<'a>) -> wasmparser::Result<Self> {
        Ok(Self { operators: body.get_operators_reader()? })
    }

    /// Finds the next instruction with a reference. Returns its start offset, the reference, and
    /// its end offset. The referenced index begins at the second byte of the instruction.
    pub(super) fn next(&mut self) -> wasmparser::Result<Option<(u64, Reference, u64)>> {
        while !self.operators.eof() {
            let at = self.operators.original_position();
            if let Some(found) = self.operators.visit_operator(&mut ReferenceVisitor)? {
                return Ok(Some((at, found, self.operators.original_position())));
            }
        }
        Ok(None)
    }
}

/// Visits an instruction and returns its reference, if any.
struct ReferenceVisitor;

macro_rules! find {
    ($(@$proposal:ident $op:ident $({ $($arg:ident: $ty:ty),* })? => $visit:ident ($($ann:tt)*))*) => {
        $(fn $visit(&mut self $($(, $arg: $ty)*)?) -> Self::Output {
            find!($op $($($arg)*)?)
        })*
    };
    (Call $function:ident) => { Some(Reference::Function($function)) };
    (ReturnCall $function:ident) => { Some(Reference::Function($function)) };
    (RefFunc $function:ident) => { Some(Reference::Function($function)) };
    (GlobalGet $global:ident) => { Some(Reference::Global($global)) };
    (GlobalSet $global:ident) => { Some(Reference::Global($global)) };
    (CallIndirect $ty:ident $table:ident) => { Some(Reference::Type { ty: $ty, table: $table }) };
    (ReturnCallIndirect $ty:ident $table:ident) => { Some(Reference::Type { ty: $ty, table: $table }) };
    (Block $ty:ident) => { Reference::from_block($ty) };
    (Loop $ty:ident) => { Reference::from_block($ty) };
    (If $ty:ident) => { Reference::from_block($ty) };
    ($op:ident $($arg:ident)*) => {{
        $(let _ = $arg;)*
        None
    }};
}

impl<'a> VisitOperator<'a> for ReferenceVisitor {
    type Output = Option<Reference>;

    fn simd_visitor(&mut self) -> Option<&mut dyn VisitSimdOperator<'a, Output = Self::Output>> {
        Some(self)
    }

    wasmparser::for_each_visit_operator!(find);
}

impl VisitSimdOperator<'_> for ReferenceVisitor {
    wasmparser::for_each_visit_simd_operator!(find);
}
