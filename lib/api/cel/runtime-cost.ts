/**
 * The cost of an evaluation, in cel-go's units.
 *
 * Kubernetes charges 1 for some operations that take linear time, such as `in` on an untyped list. Skedia
 * charges the same, so that the same expressions pass. It counts their real work apart, because a long
 * evaluation would block the event loop.
 *
 * Source: cel-go interpreter/runtimecost.go; k8s.io/apiserver pkg/cel/library/cost.go.
 */
import { CostError } from './errors.ts'
import { type CelType, isUntyped } from './types.ts'
import { CelList, CelMap, type CelValue, Opaque, Optional } from './values.ts'

export const listCost = 10
export const mapCost = 30
export const messageCost = 40

/** How many times the cost limit an evaluation may do in work that has no cost. */
const workFactorMax = 10

/** Accumulates cost across evaluations and aborts the one that exceeds `limit`. */
export class CostMeter {
  readonly limit: number
  readonly #onCost: ((cost: number) => void) | undefined
  #spent = 0
  #worked = 0

  constructor(limit: number, onCost?: (cost: number) => void) {
    this.#onCost = onCost
    this.limit = limit
  }

  get spent(): number {
    return this.#spent
  }

  /**
   * A negative cost, which only `flatten` has, lowers the total. The total is unsigned in Kubernetes, so
   * below zero it exceeds every limit. The refund counts as work, or a loop of such calls would never end.
   * @throws CostError if the limit is exceeded
   */
  charge(cost: number): void {
    this.#spent += cost
    if (this.#spent < 0) this.#spent = Infinity
    if (this.#spent > this.limit) throw new CostError()
    if (cost < 0) this.work(-cost)
    else this.#onCost?.(cost)
  }

  /** Counts uncharged work, in items or characters. @throws CostError if it is far above the limit */
  work(amount: number): void {
    this.#worked += amount
    if (this.#worked > workFactorMax * this.limit) throw new CostError()
    this.#onCost?.(amount / workFactorMax)
  }
}

/** The cost of reading so many characters. */
export function traversal(size: number): number {
  return Math.ceil(size * 0.1)
}

export function codePointCount(text: string): number {
  if (!/[\ud800-\udbff]/.test(text)) return text.length
  let count = 0
  for (const _ of text) count += 1
  return count
}

/** The length of a string, list, map or address, and 1 for other values. */
export function celSizeOf(value: CelValue | undefined): number {
  if (typeof value === 'string') return codePointCount(value)
  if (value instanceof Uint8Array) return value.length
  return value instanceof CelList || value instanceof CelMap || value instanceof Opaque ? value.size : 1
}

function contentSize(value: CelValue): number {
  return value instanceof Optional && value.value !== undefined ? contentSize(value.value) : celSizeOf(value)
}

const isText = ({ kind }: CelType): boolean => kind === 'string' || kind === 'bytes'

/** An operator costs 1 unless the static types of its operands tell which overload it is. */
export function operatorCost(
  operator: string,
  [left, right]: readonly [CelValue, CelValue],
  [leftType, rightType]: readonly [CelType, CelType],
): number {
  if (operator === 'in') return rightType.kind === 'list' ? contentSize(right) : 1
  if (operator === '==' && left instanceof Opaque) return 1
  const isEquality = operator === '==' || operator === '!='
  if (!isEquality && !isText(isUntyped(leftType) ? rightType : leftType)) return 1
  if (operator === '+') return traversal(contentSize(left) + contentSize(right))
  return traversal(Math.min(contentSize(left), contentSize(right)))
}

/** The items that an operator compares or copies, whatever its cost. */
export function operatorWork(operator: string, left: CelValue, right: CelValue): number {
  if (operator === 'in') return right instanceof CelList ? right.size : 0
  return operator === '+' && typeof left !== 'bigint' ? celSizeOf(left) + celSizeOf(right) : 0
}
