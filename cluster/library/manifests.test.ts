import { writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { readManifests } from './manifests.ts'

const manifest = 'apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: a\n'

function read(t: Test, content: Uint8Array | string) {
  const path = `${t.testdir()}/a.yaml`
  writeFileSync(path, content)
  return readManifests([path])
}

t.test('concatenated files may each start with a byte order mark', async (t) => {
  t.equal(read(t, `\ufeff${manifest}---\n\ufeff${manifest}`).length, 2)
})

t.test('a value in Windows-1252 is refused, and a comment is not', async (t) => {
  t.throws(() => read(t, Buffer.from(`${manifest}data: {a: Café}`, 'latin1')), /it is not UTF-8/)
  t.equal(read(t, Buffer.from(`# Café\n${manifest}`, 'latin1')).length, 1)
  t.match(read(t, `${manifest}data: {a: "\ufffd"}`), [{ data: { a: '\ufffd' } }])
})

t.test('an error names a no-break space', async (t) => {
  t.throws(() => read(t, manifest.replace('kind: ', 'kind:\u00a0')), /line 2 has a no-break space/)
})

t.test('an extension may be in upper case', async (t) => {
  t.equal(readManifests([t.testdir({ 'A.YAML': manifest, 'b.Yml': manifest })]).length, 2)
})
