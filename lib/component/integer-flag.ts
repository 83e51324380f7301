/** The parser for flags that take an integer. */
import { InvalidArgumentError } from 'commander'

/** The bounds are inclusive. Hexadecimal and exponent notation are accepted. */
export function integer(min = -Infinity, max = Infinity): (text: string) => number {
  return (text) => {
    const number = /^\S+$/.test(text) ? Number(text) : Number.NaN
    if (Number.isSafeInteger(number) && number >= min && number <= max) return number
    throw new InvalidArgumentError(`expected an integer${rangeText(min, max)}.`)
  }
}

function rangeText(min: number, max: number): string {
  if (max < Infinity) return ` from ${min} to ${max}`
  return min > -Infinity ? ` of at least ${min}` : ''
}
