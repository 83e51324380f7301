/**
 * The file format for recorded kube-apiserver outcomes: one line per field, listing the label and outcome of
 * each variation.
 */

export function formatOutcomes(outcomes: ReadonlyMap<string, string>): string {
  const lines = new Map<string, string>()
  for (const [key, outcome] of outcomes) {
    const [field = '', label] = key.split(' = ')
    lines.set(field, `${lines.get(field) ?? field}\t${label} → ${outcome}`)
  }
  return `${[...lines.values()].join('\n')}\n`
}

export function parseOutcomes(text: string): ReadonlyMap<string, string> {
  return new Map(
    text.split('\n').flatMap((line) => {
      const [field, ...cells] = line.split('\t')
      return cells.map((cell) => {
        const [label, outcome = ''] = cell.split(' → ')
        return [`${field} = ${label}`, outcome] as const
      })
    }),
  )
}
