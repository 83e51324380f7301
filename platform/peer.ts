/** The other side of a connection: where it is, and who. */

export interface Address {
  /** An absolute path is a Unix socket of this machine; the port then means nothing. */
  readonly host: string
  readonly port: number
}

/** Who the other side proved to be by its certificate; `undefined` where none was presented. */
export interface PeerIdentity {
  /** Subject common name: the Kubernetes user. */
  readonly commonName: string
  /** Subject organizations: the Kubernetes groups. */
  readonly organizations: readonly string[]
  /** When the certificate expires, in Unix time. Absent in a simulation. */
  readonly expiresAtMs?: number
  /** Whether one of these authorities (PEM) has issued its certificate, for servers that trust several. */
  readonly isIssuedBy?: (authorities: string) => boolean
}
