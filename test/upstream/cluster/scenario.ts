/** The text of scenarios. `README.md` describes the steps. */

const verbs = [
  'apply',
  'status',
  'copy',
  'delete',
  'evict',
  'set',
  'hold',
  'release',
  'refuse',
  'allow',
  'wait',
] as const

export interface UpstreamScenario {
  readonly title: string
  /** One line each. */
  readonly steps: readonly string[]
}

export interface ScriptStep {
  readonly verb: (typeof verbs)[number]
  readonly target: string
  readonly rest: string
}

export function parseScenarios(text: string): readonly UpstreamScenario[] {
  return sectionsOf(text).map(([title = '', ...steps]) => {
    steps.forEach(parseStep)
    return { title, steps }
  })
}

/** Splits a file at its `== title` lines. Each section is its title, and its lines without the comments. */
export function sectionsOf(text: string): readonly (readonly string[])[] {
  return text
    .split(/^== /m)
    .slice(1)
    .map((section) => section.split('\n').filter((line) => line !== '' && !line.startsWith('#')))
}

export function parseStep(line: string): ScriptStep {
  const [first, target = '', ...rest] = line.split(' ')
  const verb = verbs.find((known) => known === first)
  if (!verb) throw new Error(`cannot read the step "${line}": it must start with one of ${verbs.join(', ')}`)
  return { verb, target, rest: rest.join(' ') }
}

export function formatScenario({ title, steps }: UpstreamScenario): string {
  return `== ${title}\n${steps.join('\n')}\n`
}
