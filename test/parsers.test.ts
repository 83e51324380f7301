/**
 * No small input crashes or blocks a parser. 64 KiB is the most that an apiserver parses on its main thread.
 * Parsers with state, such as HTTP/2 and the WAL, have such tests next to their code.
 */
import t from 'tap'
import { defaultFeatures } from '../lib/api/features.ts'
import { validatePolicy } from '../lib/api/admissionregistration/policy-validation.ts'
import { hasFormat } from '../lib/api/apiextensions/formats.ts'
import { compiledRules } from '../lib/api/apiextensions/rules.ts'
import { CronError, parseCron } from '../lib/api/batch/cron-schedule.ts'
import { parseIndexRanges } from '../lib/api/batch/index-ranges.ts'
import { CompileError } from '../lib/api/cel/errors.ts'
import { compile } from '../lib/api/cel/program.ts'
import { parseCertificateRequest } from '../lib/api/certificates/certificate-request.ts'
import { pemBlocks, pemOf } from '../lib/api/certificates/pem.ts'
import { resolveFeatures } from '../lib/api/features.ts'
import { decode } from '../lib/api/meta/codec.ts'
import { parseFieldSelector } from '../lib/api/meta/field-selector.ts'
import { parseIpBlock } from '../lib/api/meta/ip-address.ts'
import { JsonPathError, parseJsonPath } from '../lib/api/meta/json-path.ts'
import { applyJsonPatch } from '../lib/api/meta/patch/json-patch.ts'
import { applyStrategicMergePatch } from '../lib/api/meta/patch/strategic-merge-patch.ts'
import { canonicalQuantity } from '../lib/api/meta/quantity.ts'
import { schemaDefinitionOf } from '../lib/api/meta/schema.ts'
import { parseLabelSelector, SelectorError } from '../lib/api/meta/selector.ts'
import { ApiError } from '../lib/api/meta/status.ts'
import { parseApiTime } from '../lib/api/meta/time.ts'
import { certificateRequest } from '../lib/api/testing/certificate-requests.ts'
import { createZPages } from '../lib/api/z-pages.ts'
import { parseAccept } from '../apiserver/pipeline/negotiation.ts'
import { parseRequestInfo } from '../apiserver/pipeline/request-info.ts'
import { decodeContinue } from '../apiserver/storage/continue-token.ts'
import { queryFor, readQuery, writeQuery } from '../addons/dns/message.ts'
import { expander } from '../kubelet/containers/environment.ts'
import { parseChallenges } from '../kubelet/images/challenges.ts'
import { ManifestError, parseImageManifest } from '../kubelet/images/manifest.ts'
import { parseReference } from '../kubelet/images/reference.ts'
import { ImageError } from '../kubelet/images/image-service.ts'
import { DerError } from '../lib/platform/encoding/der.ts'
import { parseDuration } from '../lib/platform/encoding/duration.ts'
import { parseJwt } from '../lib/platform/cryptography/jwt.ts'
import { createNodeClock } from '../lib/platform/node/clock.ts'
import { ProtoError } from '../lib/platform/encoding/protobuf/reader.ts'
import { parseRevocations } from '../lib/platform/cryptography/revocation-list.ts'
import { checkDamagedInput, slowestRepetition } from '../lib/platform/testing/damage.ts'
import { runs } from '../lib/platform/testing/runs.ts'
import { EtcdTxnRequest } from '../store/etcd-protocol/kv.ts'
import { JsonBodyError, JsonValues } from '../store/server/http/json-values.ts'

/** The slowest parser needs 200 ms on a busy machine, and a quadratic one several seconds. */
const cpuMsMax = 1000
const pod = { metadata: { finalizers: ['a'] }, spec: { containers: [{ name: 'a', env: [{ name: 'b' }] }] } }
const patchPod = (patch: unknown, live: object = pod) =>
  applyStrategicMergePatch(live, patch, schemaDefinitionOf('io.k8s.api.core.v1.Pod'))
const pages = createZPages({
  component: 'a',
  features: resolveFeatures({ version: '1.36' }),
  paths: [],
  clock: createNodeClock(),
})
const request = atob(certificateRequest({ commonName: 'a', dnsNames: ['b'], ipAddresses: ['10.0.0.1'] }))
const txn =
  '{"compare":[{"key":"YQ==","mod_revision":"10"}], "success":[{"request_txn":{"failure":[{"request_put":{"key":"YQ=="}}]}}]}'
const blob = {
  mediaType: 'application/vnd.oci.image.layer.v1.tar',
  digest: `sha256:${'0'.repeat(64)}`,
  size: 10,
}
const bytesOf = (text: string) => Buffer.from(text, 'latin1')
const formats = {
  cidr: '10.0.0.0/8',
  datetime: '2025-01-01T00:00:00.10Z',
  duration: '10 days 1h',
  email: 'A B <a.b@c-d.example>',
  hostname: 'a-b.example',
  uri: 'https://a.example/b%20?c=d',
  byte: 'YWJjZA==',
}

type Row = readonly [sample: string | Uint8Array, parse: (text: string) => unknown, ...refusals: Function[]]

const parsers: Record<string, Row> = {
  JSONPath: [
    `..spec['containers'][0,0].*[?(@.name == "b")][0:10]`,
    (text) => parseJsonPath(text)(pod),
    JsonPathError,
  ],
  'a field selector': ['metadata.name=a\\,b,spec.nodeName!=c', parseFieldSelector, SelectorError],
  'a label selector': ['a.b/c in (d,e), !f,g>10', parseLabelSelector, SelectorError],
  'a quantity': ['10e3', canonicalQuantity],
  'a fractional quantity': ['-10.5Gi', canonicalQuantity],
  'a duration': ['10h1.5ms', parseDuration],
  'a time': ['2025-01-01T00:00:00.10+01:00', parseApiTime],
  'an IP block': ['fd00::10.0.0.1/64', parseIpBlock],
  'a cron schedule': ['0-59,*/10 * ? jan-feb *', parseCron, CronError],
  'a list of indexes': ['1,3-10', (text) => parseIndexRanges(text, 100)],
  'an Accept header': [
    'application/json; as=Statusz;v=v1beta1;q=0.5, */*',
    (text) => [parseAccept(text), pages('/statusz', text)],
  ],
  "a request's URL": [
    '/api/v1/namespaces/a%20/pods?watch=1&fieldSelector=metadata.name%3Db',
    (text) => parseRequestInfo('GET', text),
    URIError,
  ],
  'a continue token': ['{"v":"meta.k8s.io/v1","rv":10,"start":"a/b"}', (text) => decodeContinue(btoa(text))],
  'a JSON body': [
    '{"metadata":{"name":"a\\"","generation":10000000000000001,"b":[{}], "b":1.5e1}}',
    (text) => decode(bytesOf(text), 'application/json', { group: '', version: 'v1', kind: 'Pod' }, 'Warn'),
    ApiError,
  ],
  CEL: [
    `[1, -2].all(a, !(a>0) || 'b'+"c" in {'d':1.0})`,
    (text) => compile(text, { variables: new Map() }),
    CompileError,
  ],
  "a CRD's rule": [
    'oldSelf=="a\\"b"',
    (rule) => compiledRules({ type: 'string', 'x-kubernetes-validations': [{ rule }] }, false),
  ],
  'a DNS query': [writeQuery(queryFor('a.b.example', 'A'), 1), (text) => readQuery(bytesOf(text))],
  "a container's argument": ['a$$ b$(c)', (text) => expander(new Map([['c', 'd']]))(text)],
  'a JSON patch': [
    '[{"op":"move","from":"/spec/containers/0","path":"/a~1b"}]',
    (text) => applyJsonPatch(pod, JSON.parse(text)),
    ApiError,
    SyntaxError,
  ],
  'a strategic merge patch': [
    '{"spec":{"$retainKeys":["containers"],"containers":[{"name":"a","$patch":"delete"}]}}',
    (text) => patchPod(JSON.parse(text)),
    ApiError,
    SyntaxError,
  ],
  PEM: ['-----BEGIN A B-----\nc: d\n\nYWJj\n-----END A B-----\n', pemBlocks, DerError],
  'a certificate request': [
    pemBlocks(request)[0]?.bytes ?? '',
    (text) => parseCertificateRequest(btoa(pemOf('CERTIFICATE REQUEST', bytesOf(text)))),
    DerError,
  ],
  'a revocation list': [
    Buffer.from('300f300d30003000170030053003020107', 'hex'),
    (text) => parseRevocations(bytesOf(text)),
    DerError,
  ],
  'a JWT': [
    '{"alg":"RS256"}.{"aud":["a"],"exp":10}.b',
    (text) =>
      parseJwt(
        text
          .split('.')
          .map((part) => bytesOf(part).toString('base64url'))
          .join('.'),
      ),
  ],
  'an image name': [`a-b.example:5000/c__d/e:1.0@${blob.digest}`, parseReference, ImageError],
  'an image manifest': [
    JSON.stringify({ schemaVersion: 2, config: blob, layers: [blob] }),
    (text) => parseImageManifest(bytesOf(text)),
    ManifestError,
  ],
  "a registry's challenge": ['Bearer realm="a\\"b", scope=c, Basic', parseChallenges],
  "etcd's protobuf": [
    EtcdTxnRequest.encode(EtcdTxnRequest.fromJson(JSON.parse(txn))),
    (text) => EtcdTxnRequest.decode(bytesOf(text)),
    ProtoError,
  ],
  "etcd's JSON": [
    txn,
    (text) =>
      new JsonValues()
        .read(bytesOf(text))
        .map((json) => EtcdTxnRequest.encode(EtcdTxnRequest.fromJson(json))),
    JsonBodyError,
    ProtoError,
  ],
}
for (const [format, sample] of Object.entries(formats))
  parsers[`the format ${format}`] = [sample, (text) => hasFormat(text, format)]

for (const [name, [sample, parse, ...refusals]] of Object.entries(parsers)) {
  t.test(`${name} is parsed or refused quickly, when it is damaged or repetitive`, async (t) => {
    const subject = {
      samples: [Buffer.from(sample)],
      parse: (bytes: Buffer) => parse(bytes.toString('latin1')),
      isRefusal: (error: unknown) => refusals.some((refusal) => error instanceof refusal),
    }
    await checkDamagedInput({ ...subject, runs: runs(150) })
    for (const sizeBytes of [10 * sample.length, 64 * 1024]) {
      const { cpuMs, piece } = slowestRepetition(subject, sizeBytes)
      t.ok(
        cpuMs < cpuMsMax,
        `${cpuMs.toFixed(1)} ms for ${sizeBytes} bytes of ${JSON.stringify(piece.slice(0, 20))}`,
      )
    }
  })
}

t.test('a JSONPath finds a value once, however many ways lead to it', async (t) => {
  const nested = Array.from({ length: 40 }).reduce((inner) => [inner], 'a')
  t.same(parseJsonPath('[0,0]'.repeat(40))(nested), ['a'])
  t.same(parseJsonPath('..*'.repeat(40))(nested), ['a'])
  t.throws(() => parseJsonPath('....name'), /invalid recursive descent/)
})

t.test('a strategic merge patch merges, orders and deletes 7,000 items quickly', async (t) => {
  const finalizers = Array.from({ length: 7000 }, (_, index) => `f${index}`)
  const containers = finalizers.map((name) => ({ name }))
  for (const patch of [
    { metadata: { finalizers: finalizers.toReversed() } },
    { metadata: { '$deleteFromPrimitiveList/finalizers': finalizers } },
    { spec: { containers: containers.toReversed() } },
    { spec: { containers: containers.map(({ name }) => ({ name, $patch: 'delete' })) } },
  ]) {
    const before = process.cpuUsage()
    patchPod(patch, { metadata: { finalizers }, spec: { containers } })
    const cpuMs = process.cpuUsage(before).user / 1000
    t.ok(cpuMs < cpuMsMax, `${cpuMs} ms`)
  }
})

t.test("an admission policy's 1,000 variables are each compiled once", async (t) => {
  const variables = Array.from({ length: 1000 }, (_, index) => ({
    name: `v${index + 1}`,
    expression: `variables.v${index}`,
  }))
  const before = process.cpuUsage()
  const fields = validatePolicy({ variables }, defaultFeatures, () => []).map(({ field }) => field)
  t.ok(process.cpuUsage(before).user / 1000 < cpuMsMax)
  t.same(
    fields.filter((field) => field.includes('variables')),
    ['spec.variables[0].expression'],
  )
})
