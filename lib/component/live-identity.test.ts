import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { FakeClock } from '../../cluster/host/testing/fakes.ts'
import { silentLog } from '../platform/log.ts'
import { createNodeFiles } from '../platform/node/files.ts'
import { createNodeLog } from '../platform/node/log.ts'
import { liveIdentity } from './live-identity.ts'

function start(revocations: string | Buffer) {
  const directory = mkdtempSync(join(tmpdir(), 'identity-'))
  t.teardown(() => rmSync(directory, { recursive: true }))
  const file = (name: string, content: string | Buffer) => {
    writeFileSync(join(directory, name), content)
    return join(directory, name)
  }
  const paths = {
    certificate: file('crt', 'c'),
    key: file('key', 'k'),
    ca: undefined,
    revocations: file('crl', revocations),
  }
  const clock = new FakeClock()
  const platform = {
    clock,
    files: createNodeFiles(),
    log: createNodeLog({ component: 'test', level: 'error' }),
  }
  return { clock, file, open: () => liveIdentity(platform, paths, { commonNames: ['m'] }) }
}

const sequence = (...parts: readonly (readonly number[])[]) => [0x30, parts.flat().length, ...parts.flat()]
/** A minimal CRL that revokes one serial number: algorithm, issuer, date, entries. */
const der = (serial: number) =>
  Buffer.from(sequence(sequence(sequence(), sequence(), [0x17, 0], sequence(sequence([2, 1, serial])))))
const pem = (serial: number) =>
  `-----BEGIN X509 CRL-----\n${der(serial).toString('base64')}\n-----END X509 CRL-----\n`

void t.test('the CRL is reloaded from its PEM or DER file', async (t) => {
  const { clock, file, open } = start(pem(1) + pem(2))
  const { rules } = open()
  const serials = () => [...(rules?.revocations?.keys() ?? [])]
  t.same([rules?.commonNames, serials()], [['m'], ['01', '02']])
  file('crl', der(3))
  t.same(serials(), ['01', '02'], 'within a second')
  await clock.advance(1000)
  t.same(serials(), ['03'])
  file('crl', der(4).subarray(0, -1))
  await clock.advance(1000)
  t.same(serials(), ['03'], 'a truncated CRL is ignored')
})

void t.test('an invalid CRL is rejected at startup', (t) => {
  t.throws(() => start('').open(), { message: /is not a certificate revocation list/ })
  t.end()
})

void t.test('a reload that is refused once causes no warning, and a lasting refusal does', async (t) => {
  const clock = new FakeClock()
  let text = 'old'
  let warnings = 0
  const readText = (): string => {
    if (text === 'refused') throw Object.assign(new Error(text), { code: 'EACCES' })
    return text
  }
  const platform = {
    clock,
    files: { ...createNodeFiles(), readText },
    log: {
      ...silentLog,
      warn: () => {
        warnings++
      },
    },
  }
  const identity = liveIdentity(platform, { certificate: 'crt', key: 'key', ca: undefined })
  const seen: string[] = []
  for (text of ['refused', 'new', 'refused', 'refused']) {
    await clock.advance(1000)
    seen.push(`${identity.certificate} ${warnings}`)
  }
  t.same(seen, ['old 0', 'new 0', 'new 0', 'new 1'])
})
