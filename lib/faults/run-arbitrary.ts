/** Two ways to run an arbitrary that fast-check does not offer: synchronously, and without throwing. */
import * as fc from 'fast-check'
import { xorshift128plus } from 'pure-rand/generator/xorshift128plus'
import { defined } from '../platform/assert.ts'

/** The values that `fc.sample` gives for this seed without its bias towards extreme values. */
export function draw<T>(arbitrary: fc.Arbitrary<T>, seed: number, count: number = 1): T[] {
  const generator = xorshift128plus(seed | 0)
  return Array.from({ length: count }, () => {
    generator.jump()
    return arbitrary.generate(new fc.Random(generator), undefined).value
  })
}

/** Runs a property as `fc.assert` does, but returns its outcome. */
export async function checkProperty<Values>(
  property: fc.Property<Values>,
  parameters: NoInfer<fc.Parameters<Values>> = {},
): Promise<fc.RunDetails<Values>> {
  let outcome: fc.RunDetails<Values> | undefined
  const record: fc.Plugin<Values> = () => ({
    onAllRunsComplete: (details) => {
      outcome = details
    },
  })
  const plugins = [...(parameters.plugins ?? []), record]
  await fc.assert(property, { ...parameters, plugins, noDefaultPlugins: true })
  return defined(outcome, 'the outcome of a property')
}
