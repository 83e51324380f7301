/** Generates the layers of an image. It uses only a few names, so that entries often have the same path. */
import * as fc from 'fast-check'
import type { TarEntry } from './layer-archive.ts'

export type Layers = readonly (readonly TarEntry[])[]

/**
 * This name is used only as the last part of a path, because an implied directory with such a name is a known
 * difference from containerd.
 */
const notUtf8 = '\xff\xfe'
const part = fc.constantFrom('a', 'a', 'a', 'b', 'b', 'c', 'c', 'd e', '\xc3\xa9', '-1')
const path = fc.array(part, { minLength: 1, maxLength: 3 }).map((parts) => parts.join('/'))
const name = fc
  .tuple(fc.constantFrom('', '', '', './', '/', '../', 'x/../'), path)
  .map((parts) => parts.join(''))
const leaf = fc
  .tuple(name, fc.constantFrom('', '/f', '/f', `/${notUtf8}`, `/${'n'.repeat(200)}`))
  .map((parts) => parts.join(''))
const metadata = {
  mode: fc.constantFrom(0o755, 0o644, 0o700, 0, 0o1777, 0o2775, 0o4755),
  owner: fc.constantFrom(0, 0, 1000, 1_000_660_000),
  attribute: fc.constantFrom('', '', '', 'user.note', 'security.capability', 'trusted.overlay.opaque'),
}
const ofType = <Type extends TarEntry['type']>(type: Type) => ({ type: fc.constant(type), ...metadata })
const marker = (base: fc.Arbitrary<string>) =>
  fc
    .tuple(fc.oneof(fc.constant('.'), path), base)
    .map(([parent, hidden]): TarEntry => ({ type: 'file', name: `${parent}/.wh.${hidden}` }))

const entry = fc.oneof(
  { weight: 8, arbitrary: fc.record({ ...ofType('directory'), name }) },
  { weight: 8, arbitrary: fc.record({ ...ofType('file'), name: leaf, sizeBytes: fc.nat(1100) }) },
  { weight: 3, arbitrary: fc.record({ ...ofType('symlink'), name: leaf, target: name }) },
  { weight: 2, arbitrary: fc.record({ ...ofType('link'), name: leaf, target: name }) },
  { weight: 1, arbitrary: fc.record({ ...ofType('pipe'), name: leaf }) },
  { weight: 1, arbitrary: fc.record({ ...ofType('device'), name: leaf }) },
  { weight: 4, arbitrary: marker(fc.oneof(part, fc.constantFrom('f', notUtf8))) },
  { weight: 2, arbitrary: marker(fc.constant('.wh..opq')) },
)

export const arbitraryLayers: fc.Arbitrary<Layers> = fc
  .array(
    fc.array<TarEntry>(entry, { minLength: 1, maxLength: 7 }).map(withoutOwnWhiteouts).map(withLinkTargets),
    { minLength: 1, maxLength: 3 },
  )
  .map(withoutFirstOpaque)

/**
 * Removes opaque whiteouts from the first layer. There, containerd deletes the layer's own implied
 * directories below an opaque directory.
 */
function withoutFirstOpaque([first = [], ...rest]: Layers): Layers {
  return [first.filter(({ name }) => !name.endsWith('.wh..opq')), ...rest]
}

/**
 * Removes whiteouts of entries in the same layer, because Skedia deliberately differs from containerd on
 * those.
 */
function withoutOwnWhiteouts(entries: readonly TarEntry[]): readonly TarEntry[] {
  return entries.filter((one) => {
    const hidden = /\/\.wh\.([^.].*)/.exec(one.name)?.[1]
    const mentions = ({ name, target }: TarEntry) => `${name}/${target}`.split(/\/(?:\.wh\.)?/)
    return hidden === undefined || !entries.some((other) => other !== one && mentions(other).includes(hidden))
  })
}

/** Points hard links at an earlier entry, since a random target rarely exists. */
function withLinkTargets(entries: readonly TarEntry[]): readonly TarEntry[] {
  return entries.map((one, index) => {
    const earlier = entries
      .slice(0, index)
      .findLast(({ type, name }) => type !== 'directory' && name.length <= 100 && !name.includes('.wh.'))
    return one.type === 'link' && earlier ? { ...one, target: earlier.name } : one
  })
}

const setgid: TarEntry = { type: 'directory', name: 'a', mode: 0o2775, owner: 1000 }
const deep: TarEntry = { type: 'file', name: 'a/b/c/f' }

/** Cases that have differed, and that a sample rarely contains. */
export const regressions: readonly Layers[] = [
  [[setgid, deep]],
  [[setgid, { type: 'file', name: 'a' }]],
  [[setgid, { type: 'symlink', name: 'a', target: 'b' }]],
  [[deep, setgid]],
  [[setgid], [deep]],
  [[setgid], [deep, { type: 'directory', name: 'a' }]],
  [[setgid, { type: 'symlink', name: 'l', target: '/a' }], [{ type: 'file', name: 'l/f' }]],
  [[{ type: 'file', name: `a/${notUtf8}` }], [{ type: 'file', name: `a/.wh.${notUtf8}` }]],
]
