// Servers that port-forward must cope with. Each greets its client, unless its comment says otherwise.
const { createServer } = require('node:net')

const serve = (port, host, handle) =>
  createServer({ allowHalfOpen: true }, (socket) => handle(socket.on('error', () => {}))).listen(port, host)

// Resets the connection after the client's first bytes, as PostgreSQL does at the end of a session.
serve(9001, '0.0.0.0', (socket) => socket.once('data', () => socket.resetAndDestroy()).write('reset\n'))
// Listens only on the IPv6 loopback, as development servers do, and answers when the request has ended.
serve(9002, '::1', (socket) => socket.resume().on('end', () => socket.end('after the end\n')))
// Never reads or writes.
serve(9003, '127.0.0.1', (socket) => socket.pause())
// Accepts one connection, and then stops listening.
const once = serve(9004, '0.0.0.0', (socket) => once.close() && socket.end('once\n'))
console.log('listening')
