import * as fc from 'fast-check'
import t from 'tap'
import { containersPerPod, podSpecs } from './container-generator.ts'
import { viewDifferencesOf, viewsOf } from './container-views.ts'

t.setTimeout(3_600_000)

t.test('500 fresh containers see what they see under containerd', { timeout: 3_600_000 }, async (t) => {
  const specs = await fc.sample(podSpecs, { numRuns: 500 / containersPerPod })
  const theirs = await viewsOf('containerd', specs)
  const ours = await viewsOf('skedia', specs)
  const cases = specs.flatMap(({ securityContext, containers }, pod) =>
    containers.map((container, at) => ({
      securityContext,
      container,
      differences: viewDifferencesOf(theirs[pod]?.[at] ?? [], ours[pod]?.[at] ?? []),
    })),
  )
  t.strictSame(
    cases.filter(({ differences }) => differences.length > 0),
    [],
  )
  const count = theirs.flat().filter(({ length }) => length > 1).length
  t.ok(count > 400, `${count} of them started`)
})
