/**
 * Identities that change while a server runs: each new connection is met with what the identity says then.
 * A pair that OpenSSL does not take (written by halves, say) is reported once, and the last good one stays.
 */
import type { Server } from 'node:net'
import {
  createSecureContext,
  type SecureContextOptions,
  Server as TlsServer,
  type TlsOptions,
  type TLSSocket,
} from 'node:tls'
import type { ServerTls, TlsIdentity } from '../../network.ts'
import { contextRules, isAllowed } from './tls-rules.ts'

interface Texts {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

function textsOf(identity: TlsIdentity): Texts {
  return {
    ca: identity.certificateAuthority,
    cert: identity.certificate,
    key: identity.privateKey,
  }
}

/** An authority that is empty stands for none: the system's. */
function contextOf({ ca, cert, key }: Texts, { rules }: TlsIdentity): SecureContextOptions {
  const authority = ca === '' ? {} : { ca }
  return { ...authority, cert, key, ...contextRules(rules) }
}

/**
 * TLS options of a server that shows `identity`. A plain `TlsIdentity` demands a certificate of its
 * authority.
 */
export function serverOptions(identity: TlsIdentity | ServerTls): TlsOptions & { noDelay: boolean } {
  const ofPlain = identity.isUnverified === true ? 'ignored' : 'required'
  const requested = 'clientCertificates' in identity ? identity.clientCertificates : ofPlain
  return {
    ...contextOf(textsOf(identity), identity),
    requestCert: requested !== 'ignored',
    rejectUnauthorized: requested === 'required',
    noDelay: true,
  }
}

/** Keeps `server` up to date with `identity`, and cuts off clients that its rules do not allow. */
export function followIdentity(
  server: Server,
  identity: TlsIdentity,
  onError: (error: unknown) => void,
): void {
  if (!(server instanceof TlsServer)) return
  // Before the server's own listener, which then finds the socket destroyed.
  server.prependListener('secureConnection', (socket: TLSSocket) => {
    if (!isAllowed(socket, identity.rules)) socket.destroy()
  })
  let shown = textsOf(identity)
  // Before the server's own listener makes the TLS socket, which takes the context of that moment.
  server.prependListener('connection', () => {
    const now = textsOf(identity)
    const isSame = now.ca === shown.ca && now.cert === shown.cert && now.key === shown.key
    if (isSame) return
    shown = now
    try {
      const context = contextOf(now, identity)
      createSecureContext(context) // refuses a key that is not the certificate's
      server.setSecureContext(context)
    } catch (error) {
      onError(
        new Error('the changed certificate files do not fit together; the ones before stay in use', {
          cause: error,
        }),
      )
    }
  })
}
