/**
 * Builds the table of what differs between releases: the feature gates, and the first release of each kind.
 * The newest source tree records both for all earlier releases.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'

/** The oldest release that users can choose. Clusters of Skedia 0.1.0 to 0.3.0 run it. */
const minorMin = 33

interface GateHistory {
  readonly name: string
  readonly versionedSpecs: readonly {
    readonly version: string
    readonly default: boolean
    readonly lockToDefault: boolean
  }[]
}

const gateList = 'test/compatibility_lifecycle/reference/versioned_feature_list.yaml'
const apiDirectory = 'staging/src/k8s.io/api'
const introduction = /\*(\w+)\) APILifecycleIntroduced\(\).*\s+return 1, (\d+)/g

export function renderReleases(root: string): string {
  const gates: readonly GateHistory[] = parse(readFileSync(`${root}/${gateList}`, 'utf8'))
  const minorMax = Math.max(...gates.flatMap((gate) => gate.versionedSpecs.map(minorOf)))
  const minors = Array.from({ length: minorMax - minorMin + 1 }, (_, index) => minorMin + index)
  const rows = gates.map(
    (gate) => `${gate.name}: ${JSON.stringify(minors.map((minor) => stateOf(gate, minor)))},`,
  )
  return `/** Oldest first. */
export const kubernetesVersions = ${JSON.stringify(minors.map((minor) => `1.${minor}`))} as const

/** The state of each feature gate in each of \`kubernetesVersions\`. \`always\` and \`never\` are locked. */
export const gateStates = {\n${rows.join('\n')}\n} as const

/** The first minor version of each kind that the oldest release lacks. */
export const kindIntroductions: Readonly<Record<string, number>> = {\n${introductionsIn(root).join('\n')}\n}
`
}

function minorOf({ version }: { readonly version: string }): number {
  return Number(version.split('.')[1])
}

function stateOf({ versionedSpecs }: GateHistory, minor: number): string {
  const spec = versionedSpecs.findLast((one) => minorOf(one) <= minor)
  if (spec === undefined) return 'absent'
  if (spec.lockToDefault) return spec.default ? 'always' : 'never'
  return spec.default ? 'on' : 'off'
}

function introductionsIn(root: string): readonly string[] {
  return readdirSync(`${root}/${apiDirectory}`, { recursive: true, encoding: 'utf8' })
    .filter((path) => existsSync(`${root}/${apiDirectory}/${path}/zz_generated.prerelease-lifecycle.go`))
    .sort()
    .flatMap((path) => {
      const read = (name: string) => readFileSync(`${root}/${apiDirectory}/${path}/${name}`, 'utf8')
      const group = /GroupName = "(.*)"/.exec(read('register.go'))?.[1]
      return [...read('zz_generated.prerelease-lifecycle.go').matchAll(introduction)]
        .filter(([, kind = '', minor]) => Number(minor) > minorMin && !kind.endsWith('List'))
        .map(([, kind, minor]) => `'${group}/${path.split('/')[1]}/${kind}': ${minor},`)
    })
}
