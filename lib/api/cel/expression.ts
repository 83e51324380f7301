/**
 * The CEL syntax tree. Macros have their own node types instead of being expanded. Positions are offsets into
 * the source and match those in upstream's error messages.
 */
import type { Uint } from './values.ts'

export type LiteralValue = null | boolean | bigint | number | string | Uint8Array | Uint

export type LoopKind =
  | 'all'
  | 'exists'
  | 'exists_one'
  | 'map'
  | 'filter'
  | 'sortBy'
  | 'transformList'
  | 'transformMap'
  | 'transformMapEntry'

export interface Loop {
  readonly node: 'loop'
  readonly loop: LoopKind
  /** The macro as it is spelled. */
  readonly name: string
  readonly range: Expression
  /** One variable binds the list item or map key. Two bind the index or key, and the value. */
  readonly variables: readonly string[]
  readonly filter: Expression | undefined
  readonly body: Expression
}

/** `isOptional` marks `[?x]`, `{?k: x}` and `T{?f: x}`, which are omitted if `x` is an empty optional. */
export interface ExpressionItem {
  readonly value: Expression
  readonly isOptional: boolean
}

export interface MapEntry extends ExpressionItem {
  readonly key: Expression
}

export interface MessageField extends ExpressionItem {
  readonly name: string
}

export type ExpressionNode =
  | { readonly node: 'literal'; readonly value: LiteralValue }
  | { readonly node: 'name'; readonly name: string }
  | {
      readonly node: 'select'
      readonly operand: Expression
      readonly field: string
      readonly isOptional: boolean
    }
  | { readonly node: 'has'; readonly operand: Expression; readonly field: string }
  | {
      readonly node: 'index'
      readonly operand: Expression
      readonly index: Expression
      readonly isOptional: boolean
    }
  | { readonly node: 'unary'; readonly operator: '!' | '-'; readonly operand: Expression }
  | {
      readonly node: 'binary'
      readonly operator: string
      readonly left: Expression
      readonly right: Expression
    }
  | {
      readonly node: 'logical'
      readonly operator: '&&' | '||'
      readonly left: Expression
      readonly right: Expression
    }
  | {
      readonly node: 'conditional'
      readonly condition: Expression
      readonly whenTrue: Expression
      readonly whenFalse: Expression
    }
  | { readonly node: 'call'; readonly name: string; readonly args: readonly Expression[] }
  | {
      readonly node: 'method'
      readonly name: string
      readonly receiver: Expression
      readonly args: readonly Expression[]
    }
  | { readonly node: 'list'; readonly items: readonly ExpressionItem[] }
  | { readonly node: 'map'; readonly entries: readonly MapEntry[] }
  | {
      /** `Object.spec{replicas: 3}` */
      readonly node: 'message'
      readonly type: string
      readonly fields: readonly MessageField[]
    }
  | Loop
  | {
      readonly node: 'bind'
      readonly variable: string
      readonly value: Expression
      readonly body: Expression
    }
  | {
      readonly node: 'optionalMap'
      readonly operand: Expression
      readonly variable: string
      readonly body: Expression
      /** The body already returns an optional. */
      readonly isFlat: boolean
    }

export type Expression = ExpressionNode & { readonly position: number }
