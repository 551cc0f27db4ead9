// An OpenID provider on loopback that issues JWT access tokens for the audience "api". Any name can sign in.
// Usage: node provider.mjs DIRECTORY, where DIRECTORY has oidc-provider in its node_modules.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

const require = createRequire(resolve(process.argv[2], 'package.json'));
const { Provider } = await import(require.resolve('oidc-provider'));
const { createMemoryAdapter } = await import(require.resolve('oidc-provider/lib/adapters/memory_adapter.js'));

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const issuer = `http://127.0.0.1:${server.address().port}`;

const adapter = createMemoryAdapter(); // shared, so that refresh tokens survive a rotation
const keys = [];
let handle;
let down = false;

// The first key signs. The others stay published, so that their tokens remain valid.
function rotate() {
  keys.unshift(generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' }));
  handle = new Provider(issuer, {
    adapter,
    jwks: { keys },
    clients: [{
      client_id: 'app',
      token_endpoint_auth_method: 'none',
      grant_types: ['authorization_code', 'refresh_token'],
      redirect_uris: ['https://app.example/callback'],
    }],
    features: {
      resourceIndicators: {
        defaultResource: () => 'https://api.example',
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ audience: 'api', scope: 'orders', accessTokenFormat: 'jwt' }),
      },
    },
  }).callback();
}

const controls = new Map([
  ['/test/rotate', rotate],
  ['/test/down', () => { down = true; }],
  ['/test/up', () => { down = false; }],
]);

rotate();
server.on('request', (request, response) => {
  if (controls.has(request.url)) {
    controls.get(request.url)();
    response.end();
  } else if (down) {
    request.socket.destroy();
  } else {
    handle(request, response);
  }
});
console.error(`msg=listening address=${issuer}`); // the format that program.Start waits for
