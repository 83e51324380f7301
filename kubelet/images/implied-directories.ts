/**
 * Directories that a layer has files in without naming them. They keep the owner and mode that they have in
 * the layers below, but a layer is unpacked alone and shared by images with other layers below it, so it
 * cannot carry them. An image whose layers disagree gets one more layer on top: only directories, each as it
 * should be seen.
 *
 *     lower    tmp/            1777 root
 *     upper    tmp/added       (tmp/ is not in the archive: unpacked as 0755)
 *     on top   tmp/            1777 root
 *
 * Source: containerd `pkg/archive/tar.go` (mkparent).
 */
import type { Files, FileStat } from '../../platform/files.ts'

/** The directories that an archive implies, from the names in it (`a/`, `./a/b`), sorted. Pure. */
export function impliedBy(names: readonly string[]): readonly string[] {
  const listed = new Set<string>()
  const parents = new Set<string>()
  for (const name of names) {
    const path = name.replace(/^(\.?\/)+/, '').replace(/\/+$/, '')
    listed.add(path)
    for (let slash = path.lastIndexOf('/'); slash > 0; slash = path.lastIndexOf('/', slash - 1)) {
      const parent = path.slice(0, slash)
      if (parents.has(parent)) break
      parents.add(parent)
    }
  }
  return [...parents].filter((path) => !listed.has(path)).sort()
}

/** An unpacked layer, and the directories in it that its archive implies. */
export interface UnpackedLayer {
  readonly directory: string
  readonly implied: ReadonlySet<string>
}

type Attributes = Pick<FileStat, 'uid' | 'gid' | 'mode'>

/**
 * The directories that look wrong when the layers lie above each other, with what they should be; parents
 * first.
 */
export function corrections(
  files: Pick<Files, 'stat'>,
  layers: readonly UnpackedLayer[],
): ReadonlyMap<string, Attributes> {
  const wrong = new Map<string, Attributes>()
  for (const path of new Set(layers.flatMap((layer) => [...layer.implied]))) {
    const seen = attributesOf(files, layers, path, false)
    const meant = attributesOf(files, layers, path, true)
    if (seen === undefined || meant === undefined || isSame(seen, meant)) continue
    // The layer on top hides its directories' parents too, so they stand in it as they are.
    for (const parent of withParents(path)) {
      const own = attributesOf(files, layers, parent, true) ?? attributesOf(files, layers, parent, false)
      if (own !== undefined) wrong.set(parent, own)
    }
  }
  return new Map([...wrong].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Of the highest layer that has the directory, or that names it; nothing below a deletion counts. */
function attributesOf(
  files: Pick<Files, 'stat'>,
  layers: readonly UnpackedLayer[],
  path: string,
  isNamed: boolean,
): Attributes | undefined {
  for (const { directory, implied } of [...layers].reverse()) {
    const stat = files.stat(`${directory}/${path}`)
    if (stat === undefined) continue
    if (stat.type !== 'directory') return undefined
    if (!isNamed || !implied.has(path)) return { uid: stat.uid, gid: stat.gid, mode: stat.mode }
  }
  return undefined
}

/** Makes a layer of nothing but these directories. */
export function writeDirectories(
  files: Pick<Files, 'makeDirectory' | 'chown' | 'chmod'>,
  directory: string,
  wanted: ReadonlyMap<string, Attributes>,
): void {
  files.makeDirectory(directory)
  for (const [path, { uid, gid, mode }] of wanted) {
    files.makeDirectory(`${directory}/${path}`)
    files.chown(`${directory}/${path}`, uid, gid)
    files.chmod(`${directory}/${path}`, mode)
  }
}

function withParents(path: string): readonly string[] {
  const parts = path.split('/')
  return parts.map((_, index) => parts.slice(0, index + 1).join('/'))
}

function isSame(a: Attributes, b: Attributes): boolean {
  return a.uid === b.uid && a.gid === b.gid && a.mode === b.mode
}
