/** Pressure stall information (KEP-4205). Source: Linux, Documentation/accounting/psi.rst. */
import { isDefined } from '../../lib/platform/narrowing.ts'

export interface StallTimes {
  /** In microseconds. */
  readonly total: number
  /** Percentages of the last 10, 60 and 300 seconds. */
  readonly avg10: number
  readonly avg60: number
  readonly avg300: number
}

export const pressureResources = ['cpu', 'memory', 'io'] as const

type Resource = (typeof pressureResources)[number]

/** The times in which `some` tasks waited for a resource, and in which all did. */
export type PressureStalls = Readonly<
  Partial<Record<Resource, { readonly some: StallTimes; readonly full: StallTimes }>>
>

/** `read` returns undefined for a file that the kernel does not provide. */
export function pressureOf(read: (resource: Resource) => string | undefined): PressureStalls {
  const entries = pressureResources
    .map((resource) => {
      const text = read(resource)
      return text
        ? ([resource, { some: stallOf(text, 'some'), full: stallOf(text, 'full') }] as const)
        : undefined
    })
    .filter(isDefined)
  return Object.fromEntries(entries)
}

function stallOf(text: string, line: string): StallTimes {
  const field = (name: string): number =>
    Number(new RegExp(`^${line} .*\\b${name}=([\\d.]+)`, 'm').exec(text)?.[1] ?? 0)
  return { total: field('total'), avg10: field('avg10'), avg60: field('avg60'), avg300: field('avg300') }
}
