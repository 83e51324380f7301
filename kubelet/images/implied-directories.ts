/**
 * An implied directory is a parent directory that has no entry of its own in a layer's archive. It must keep
 * the owner and mode from the lower layers. But each layer is unpacked once and shared between images with
 * different lower layers, so an affected image gets an extra top layer that contains only the corrected
 * directories.
 *
 *     lower    tmp/            1777 root
 *     upper    tmp/added       (tmp/ is not in the archive: unpacked as 0755)
 *     on top   tmp/            1777 root
 *
 * Source: containerd `pkg/archive/tar.go` (mkparent).
 */
import { type Clock, sleep } from '../../platform/clock.ts'
import type { Files, FileStat } from '../../platform/files.ts'

/** How many directories are handled between two turns of the event loop. */
const batchSize = 200
const opaqueMarker = '.wh..wh..opq'

/** An unpacked layer, and the directories in it that its archive implies. */
export interface UnpackedLayer {
  readonly directory: string
  /** Also has `PATH/.wh..wh..opq` for each opaque directory. */
  readonly implied: ReadonlySet<string>
}

type Attributes = Pick<FileStat, 'uid' | 'gid' | 'mode'>

/**
 * Returns the directories whose attributes would be wrong in the overlay, with the right ones, parents first.
 */
export async function corrections(
  { files, clock }: { readonly files: Pick<Files, 'stat'>; readonly clock: Clock },
  layers: readonly UnpackedLayer[],
): Promise<ReadonlyMap<string, Attributes>> {
  const wrong = new Map<string, Attributes>()
  for (const [index, path] of [...new Set(layers.flatMap((layer) => [...layer.implied]))].entries()) {
    if (index % batchSize === batchSize - 1) await sleep(clock, 0)
    const seen = attributesOf(files, layers, path, false)
    const intended = intendedOf(files, layers, path)
    if (seen === undefined || intended === undefined || isSame(seen, intended)) continue
    // The top layer also shadows the directory's parents, so it must repeat their attributes.
    for (const parent of withParents(path)) {
      const own = intendedOf(files, layers, parent)
      if (own !== undefined) wrong.set(parent, own)
    }
  }
  return new Map([...wrong].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** A directory that no layer names takes the group of a setgid parent. */
function intendedOf(
  files: Pick<Files, 'stat'>,
  layers: readonly UnpackedLayer[],
  path: string,
): Attributes | undefined {
  const named = attributesOf(files, layers, path, true)
  if (named !== undefined) return named
  const seen = attributesOf(files, layers, path, false)
  const parent = attributesOf(files, layers, path.replace(/\/?[^/]*$/, ''), true)
  return seen && parent && parent.mode & 0o2000 ? { ...seen, gid: parent.gid } : seen
}

/**
 * The attributes from the topmost layer that contains the directory or, with `isNamed`, has an entry for it.
 * The search stops at a whiteout, and for the former below an opaque parent.
 */
function attributesOf(
  files: Pick<Files, 'stat'>,
  layers: readonly UnpackedLayer[],
  path: string,
  isNamed: boolean,
): Attributes | undefined {
  for (const { directory, implied } of [...layers].reverse()) {
    const stat = statBelow(files, directory, path)
    if (stat === undefined) {
      if (!isNamed && withParents(path).some((one) => implied.has(`${one}/${opaqueMarker}`))) return undefined
      continue
    }
    if (stat.type !== 'directory') return undefined
    if (!isNamed || !implied.has(path)) return { uid: stat.uid, gid: stat.gid, mode: stat.mode }
  }
  return undefined
}

/** Returns the entry, or the first of its parents that is not a directory. */
function statBelow(files: Pick<Files, 'stat'>, directory: string, path: string): FileStat | undefined {
  let stat: FileStat | undefined
  for (const prefix of withParents(path)) {
    stat = files.stat(`${directory}/${prefix}`)
    if (stat?.type !== 'directory') break
  }
  return stat
}

/** Creates a layer that contains only these directories. */
export async function writeDirectories(
  { files, clock }: { readonly files: Files; readonly clock: Clock },
  directory: string,
  wanted: ReadonlyMap<string, Attributes>,
): Promise<void> {
  files.makeDirectory(directory)
  for (const [index, [path, { uid, gid, mode }]] of [...wanted].entries()) {
    if (index % batchSize === batchSize - 1) await sleep(clock, 0)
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
