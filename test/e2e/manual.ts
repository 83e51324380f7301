/** Reads the commands that the README and the guides print. */
import { readdirSync, readFileSync } from 'node:fs'

/** Relative to the repository. */
export function manualPages(): readonly string[] {
  const guides = readdirSync('docs', { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.md'),
  )
  return ['README.md', 'ARCHITECTURE.md', 'CONTRIBUTING.md', ...guides.sort().map((name) => `docs/${name}`)]
}

/** The lines of the indented and `sh` code blocks in a page or section. Continued lines are joined. */
export function commandsOf(page: string, heading?: string): readonly string[] {
  const text = readFileSync(page, 'utf8').replace(/^```(\w*)\n(.*?)^```$/gms, (_, language, code: string) =>
    language === 'sh' ? code.replace(/^(?=.)/gm, '    ') : '',
  )
  const sections = text
    .split(/^#+ /m)
    .filter((section) => heading === undefined || section.startsWith(`${heading}\n`))
  if (sections.length === 0) throw new Error(`${page} has no section "${heading}"`)
  const joined = sections.join('\n').replace(/ (?:\\|(\|))\n +/g, ' $1')
  return Array.from(joined.matchAll(/^ {4,}([^#\s].*)$/gm), ([, line = '']) => line)
}
