import t from 'tap'
import { parseImageManifest, pickPlatform } from './manifest.ts'

const digest = `sha256:${'0'.repeat(64)}`
const parse = (value: unknown) => parseImageManifest(new TextEncoder().encode(JSON.stringify(value)))

function picked(architecture: string, ...platforms: readonly string[]): string | undefined {
  const manifests = platforms.map((name) => {
    const [architecture = '', variant] = name.split('/')
    const platform = name === 'any' ? undefined : { os: 'linux', architecture, variant }
    return { mediaType: name, digest, size: 1, annotations: {}, platform }
  })
  return pickPlatform(manifests, architecture)?.mediaType
}

t.test('the variant that every processor of the architecture can run is preferred', async (t) => {
  t.equal(picked('amd64', 'amd64/v3', 'any', 'amd64'), 'amd64')
  t.equal(picked('amd64', 'amd64/v3', 'amd64/v1'), 'amd64/v1')
  t.equal(picked('amd64', 'amd64/v3', 'amd64/v2'), 'amd64/v2')
  t.equal(picked('arm64', 'arm64/v9', 'arm/v7', 'arm64/v8'), 'arm64/v8')
  t.equal(picked('arm64', 'x86_64', 'aarch64'), 'aarch64')
  t.equal(picked('arm64', 'amd64', 'any'), 'any')
  t.equal(picked('arm64', 'amd64'), undefined)
})

t.test('a malformed manifest is refused, and the error names the field', async (t) => {
  const config = { digest, size: 1 }
  t.throws(() => parse([]), /manifest is not an object/)
  t.throws(() => parse({ config, layers: [null] }), /layers\[0\] is not an object/)
  t.throws(() => parse({ config, layers: [{ digest: 'sha256:../a' }] }), /layers\[0\].digest is/)
  for (const size of [-1, 0.5, '1', 1e30])
    t.throws(() => parse({ config, layers: [{ digest, size }] }), /layers\[0\].size is/)
  t.equal(parse({ manifests: [{ ...config, platform: null }] }).kind, 'index')
})
