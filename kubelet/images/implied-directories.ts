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
import { canonicalPath } from '../../lib/platform/host/canonical-path.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import { type Files, FilesError, type FileStat } from '../../lib/platform/files.ts'

/** How many directories are handled between two turns of the event loop. */
const batchSize = 200
const opaqueMarker = '.wh..wh..opq'
const earlyMarker = '.wh..wh.early'

/** An unpacked layer, and the directories in it that its archive implies. */
export interface UnpackedLayer {
  readonly directory: string
  /**
   * Also has `PATH/.wh..wh..opq` for each opaque directory, and `PATH/.wh..wh.early` for an implied one whose
   * parent has an entry only later in the archive.
   */
  readonly implied: ReadonlySet<string>
}

type Reader = Pick<Files, 'stat' | 'readLink'>
type Attributes = Pick<FileStat, 'uid' | 'gid' | 'mode'>

/**
 * Returns the directories whose attributes would be wrong in the overlay, with the right ones, parents first.
 */
export async function corrections(
  { files, clock }: { readonly files: Reader; readonly clock: Clock },
  layers: readonly UnpackedLayer[],
): Promise<ReadonlyMap<string, Attributes>> {
  const wrong = new Map<string, Attributes>()
  for (const [index, path] of [...new Set(layers.flatMap((layer) => [...layer.implied]))].entries()) {
    if (index % batchSize === batchSize - 1) await sleep(clock, 0)
    const seen = seenOf(files, layers, path)
    const intended = seen && intendedOf(files, layers, path)
    if (seen === undefined || intended === undefined || isSame(seen, intended)) continue
    // The top layer also shadows the directory's parents, so it must repeat their attributes.
    for (const parent of withParents(path)) {
      const own = intendedOf(files, layers, parent)
      if (own !== undefined) wrong.set(parent, own)
    }
  }
  return new Map([...wrong].sort(([a], [b]) => (a < b ? -1 : 1)))
}

/**
 * Returns the attributes that a directory should have. An implied directory keeps those of the same directory
 * in the lower layers. If there is none, it inherits the group of a setgid parent.
 */
function intendedOf(files: Reader, layers: readonly UnpackedLayer[], name: string): Attributes | undefined {
  for (const [index, { directory, implied }] of [...layers.entries()].reverse()) {
    const { path, stat } = followed(files, directory, name)
    if (stat === undefined) continue
    if (stat.type !== 'directory') return undefined
    if (!implied.has(path)) return stat
    const lower = layers.slice(0, index)
    const copied = intendedOf(files, lower, path)
    if (copied !== undefined) return copied
    const parent = path.replace(/\/?[^/]*$/, '')
    const wasParentImplied = implied.has(parent) || implied.has(`${path}/${earlyMarker}`)
    const above = wasParentImplied && parent !== '' ? intendedOf(files, lower, parent) : undefined
    return above && above.mode & 0o2000 ? { ...stat, gid: above.gid } : stat
  }
  return undefined
}

/** What the overlay shows: the topmost layer's directory, unless a whiteout or an opaque parent hides it. */
function seenOf(files: Reader, layers: readonly UnpackedLayer[], path: string): Attributes | undefined {
  for (const { directory, implied } of layers.toReversed()) {
    const stat = statBelow(files, directory, path)
    if (stat !== undefined) return stat.type === 'directory' ? stat : undefined
    if (withParents(path).some((one) => implied.has(`${one}/${opaqueMarker}`))) return undefined
  }
  return undefined
}

/** Follows symbolic links as if the layer were the root. A loop ends at its first link. */
function followed(
  files: Reader,
  directory: string,
  name: string,
): { path: string; stat: FileStat | undefined } {
  const stat = statBelow(files, directory, name)
  if (stat?.type !== 'symlink') return { path: name, stat }
  const inside = {
    stat: (path: string) => files.stat(`${directory}${path}`),
    readLink: (path: string) => files.readLink(`${directory}${path}`),
  }
  try {
    const path = canonicalPath(inside, `/${name}`).slice(1)
    return { path, stat: statBelow(files, directory, path) }
  } catch (error) {
    if (error instanceof FilesError) return { path: name, stat }
    throw error
  }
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
