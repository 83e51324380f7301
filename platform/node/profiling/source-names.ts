/** Maps stack frames in the bundle to source files, using the comment that esbuild puts above each module. */
import { existsSync, readFileSync } from 'node:fs'
import type { Runtime } from 'node:inspector'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The directory that source names are reported under. */
export const sourceRoot = '/skedia'

export class SourceNames {
  readonly #sourceByLine = new Map<string, readonly (string | undefined)[]>()

  /** Returns `/skedia/raft/log.ts@chunk-X.js` for a frame in the bundle. Line numbers refer to the chunk. */
  fileOf({ url, lineNumber }: Pick<Runtime.CallFrame, 'url' | 'lineNumber'>): string {
    if (!url.startsWith('file:')) return url
    const path = fileURLToPath(url)
    const sources = this.#sourceByLine.get(path) ?? readSourceByLine(path)
    this.#sourceByLine.set(path, sources)
    const source = sources[lineNumber]
    const name = source === undefined ? path : `${sourceRoot}/${source}@${basename(path)}`
    return name.replace(/^.*(?=\/node_modules\/)/, sourceRoot)
  }
}

function readSourceByLine(path: string): readonly (string | undefined)[] {
  if (!path.includes('/dist/bundle/') || !existsSync(path)) return []
  let source: string | undefined
  return readFileSync(path, 'utf8')
    .split('\n')
    .map((line) => {
      source = /^\/\/ (\S+\.[cm]?[jt]s)$/.exec(line)?.[1] ?? source
      return source
    })
}
