import 'reflect-metadata'
import { webcrypto } from 'node:crypto'
import { connect, type ConnectionOptions } from 'node:tls'
import { X509Certificate, X509CrlGenerator } from '@peculiar/x509'
import t from 'tap'
import type { TlsIdentity, TlsRules } from '../../network.ts'
import { createCa, issueCertificate } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'
import { parseRevocations, type Revocations } from '../../cryptography/revocation-list.ts'

const ca = await createCa({ commonName: 'members CA' })

async function identityOf(commonName: string, rules?: TlsRules): Promise<TlsIdentity> {
  const usages = ['server', 'client'] as const
  const dnsNames = [`${commonName}.example.com`]
  const leaf = await issueCertificate(ca, {
    commonName,
    dnsNames,
    ipAddresses: ['127.0.0.1'],
    usages,
  })
  return { certificateAuthority: ca.certificate, ...leaf, ...(rules === undefined ? {} : { rules }) }
}

const one = await identityOf('one')
const other = await identityOf('other')

/** A revocation list for these certificates. The list itself has expired. */
async function revoke(...identities: readonly { readonly certificate: string }[]): Promise<Revocations> {
  const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const key = Buffer.from(ca.privateKey.replace(/-----[^-]+-----|\s/g, ''), 'base64')
  const list = await X509CrlGenerator.create({
    issuer: new X509Certificate(ca.certificate).subject,
    signingAlgorithm: algorithm,
    signingKey: await webcrypto.subtle.importKey('pkcs8', key, algorithm, false, ['sign']),
    thisUpdate: new Date(0),
    nextUpdate: new Date(Date.UTC(2001, 0)),
    entries: identities.map(({ certificate }) => ({
      serialNumber: new X509Certificate(certificate).serialNumber,
    })),
  })
  return parseRevocations(new Uint8Array(list.rawData))
}

const network = createNodeNetwork((error) => t.comment(String(error)))
const limits = { frameBytesMax: 1000, timeoutMs: 5000 }

/** Whether a frame comes back over a connection from `client` to `server`. */
async function canConnect(server: TlsIdentity, client: TlsIdentity): Promise<boolean> {
  const listener = await network.listenFrames({
    address: { host: '127.0.0.1', port: 0 },
    tls: server,
    frameBytesMax: 1000,
    onConnection: (connection) => {
      connection.onFrame = (frame) => connection.send(frame)
    },
  })
  try {
    const connection = await network.dialFrames({ address: listener.address, tls: client, ...limits })
    const responded = new Promise<boolean>((resolve) => {
      connection.onFrame = () => resolve(true)
      connection.onClose = () => resolve(false)
    })
    connection.send(new Uint8Array(1))
    return await responded
  } catch {
    return false
  } finally {
    await listener.close()
  }
}

t.test('clients and servers must have an allowed common name or host name', async (t) => {
  const cases: readonly (readonly [TlsRules, boolean])[] = [
    [{}, true],
    [{ commonNames: ['one'] }, false],
    [{ commonNames: ['one', 'other'] }, true],
    [{ hostnames: ['one.example.com'] }, false],
    [{ hostnames: ['one.example.com', 'other.example.com'] }, true],
    [{ hostnames: ['other'] }, false],
    [{ hostnames: ['127.0.0.1'] }, true],
    [{ hostnames: ['127.0.0.2'] }, false],
  ]
  for (const [rules, expected] of cases) {
    t.equal(await canConnect({ ...one, rules }, other), expected, `client: ${JSON.stringify(rules)}`)
    t.equal(await canConnect(other, { ...other, rules }), expected, `server: ${JSON.stringify(rules)}`)
  }
})

t.test('a revoked client or server certificate is refused, and others are accepted', async (t) => {
  const rules = { revocations: await revoke(other) }
  t.equal(await canConnect({ ...one, rules }, other), false)
  t.equal(await canConnect({ ...one, rules }, one), true)
  t.equal(await canConnect(other, { ...one, rules }), false)
  t.equal(await canConnect(one, { ...one, rules: { ...rules, commonNames: ['one'] } }), true)
  t.equal(await canConnect({ ...one, rules: { revocations: await revoke(ca) } }, one), false, 'its CA')
  t.throws(
    () => parseRevocations(new Uint8Array(new X509Certificate(one.certificate).rawData)),
    'a certificate is not a revocation list',
  )
})

t.test('a server reports why it rejects a client', async (t) => {
  const stranger = await issueCertificate(await createCa({ commonName: 'other CA' }), {
    commonName: 'one',
    usages: ['client'],
  })
  for (const [client, reason] of [
    [other, /no allowed name/],
    [{ ...one, ...stranger }, /UNABLE_TO_VERIFY/],
    [{ ...one, certificate: '', privateKey: '' }, /DID_NOT_RETURN_A_CERTIFICATE/],
  ] as const) {
    const { promise, resolve: onRejected } = Promise.withResolvers<string>()
    t.equal(await canConnect({ ...one, rules: { commonNames: ['one'], onRejected } }, client), false)
    t.match(await promise, reason)
  }
})

t.test('an updated list applies to the next client connection', async (t) => {
  let revocations = await revoke()
  const rules = {
    get revocations() {
      return revocations
    },
  }
  const listener = await network.listenClients({
    address: { host: '127.0.0.1', port: 0 },
    tls: { ...one, rules, clientCertificates: 'required' },
    frameBytesMax: 1000,
    messageBytesMax: 1000,
    onFrames: (connection) => connection.close(),
    grpc: (call) => call.finish({ code: 12, message: '' }),
    http: { request: () => Promise.resolve({ status: 200, headers: {}, body: 'here' }) },
  })
  const isServed = async () => {
    const client = network.httpClient({ tls: other, connectTimeoutMs: 5000 })
    const url = `https://127.0.0.1:${listener.address.port}/`
    const hasResponse = client.request({ method: 'GET', url }).then(
      () => true,
      () => false,
    )
    return hasResponse.finally(() => client.close())
  }
  t.equal(await isServed(), true)
  revocations = await revoke(other)
  t.equal(await isServed(), false)
  await listener.close()
})

t.test('the rules restrict TLS versions and cipher suites', async (t) => {
  const agreed = async (rules: TlsRules, options: ConnectionOptions = {}) => {
    const listener = await network.listenFrames({
      address: { host: '127.0.0.1', port: 0 },
      tls: { ...one, rules },
      frameBytesMax: 1000,
      onConnection: () => {},
    })
    const { certificateAuthority: ca, certificate: cert, privateKey: key } = other
    const socket = connect({ ...listener.address, ca, cert, key, ...options })
    const found = await new Promise<string>((resolve) => {
      socket.on('secureConnect', () => resolve(`${socket.getProtocol()} ${socket.getCipher().name}`))
      socket.on('error', () => resolve('refused'))
    })
    socket.destroy()
    await listener.close()
    return found
  }
  const ciphers = 'ECDHE-ECDSA-AES128-GCM-SHA256'
  t.equal(await agreed({ maxVersion: 'TLSv1.2', ciphers }), `TLSv1.2 ${ciphers}`)
  t.equal(await agreed({ maxVersion: 'TLSv1.2', ciphers }, { minVersion: 'TLSv1.3' }), 'refused')
  t.equal(
    await agreed({ maxVersion: 'TLSv1.2', ciphers }, { ciphers: 'ECDHE-ECDSA-AES256-GCM-SHA384' }),
    'refused',
  )
  t.equal(await agreed({ minVersion: 'TLSv1.3' }, { maxVersion: 'TLSv1.2' }), 'refused')
  t.match(await agreed({ minVersion: 'TLSv1.3' }), /^TLSv1\.3/)
})
