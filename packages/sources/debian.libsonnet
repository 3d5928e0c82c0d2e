// The revision of each source from Debian. `packages/update` moves the pins, and README.md describes the fields.
local system = 'it adapts the software to a Debian system';
local untried = 'they have not been tried with this recipe';
// Code that a release contains. It gets its fixes as a part of that release.
local copy(name, license) = { name: name, license: license };
local gnulib = copy('gnulib', 'GPL-3.0-or-later');

{
  '7zip': {
    debian: '7zip/7zip_25.01+dfsg-1~deb13u2.debian.tar.xz',
    hash: 'sha256:f0b0e8cdec334aa500b83b4ceeb852637d001453c09c230b26405cee5b8b2c58',
    skip: { 'it works only with the C libraries of GNU and Apple': ['0002-Use-getcwd-*'] },
  },
  autoconf: {
    debian: 'autoconf/autoconf_2.72-3.1.debian.tar.xz',
    hash: 'sha256:4f235b135ef2d19b7f7b2831dac859ca42582599a817fd2d14e871f2e720eec9',
    unapplied: untried,
  },
  'automake-1.17': {
    debian: 'automake-1.17/automake-1.17_1.17-4.debian.tar.xz',
    hash: 'sha256:9bd14c38347f6a92749fc3b878d9ef243a428cb19429909641a4a87796e492ff',
    skip: { [system]: ['0001-texi-rename.patch'] },
    component: { name: 'automake' },
  },
  'avr-libc': {
    debian: 'avr-libc/avr-libc_2.2.1-1.debian.tar.xz',
    hash: 'sha256:e8dbeed7f18fc5c1f39d1a852a925b14236b62555cdfbeb9d21d7218a2145f50',
    component: { license: 'BSD-3-Clause' },
  },
  bc: {
    debian: 'bc/bc_1.07.1-4.debian.tar.xz',
    hash: 'sha256:3d73fa24dfc196df0d3d45fa5feede4108bd8442c256a40159db28131008abe9',
  },
  binaryen: {
    debian: 'binaryen/binaryen_120-4.debian.tar.xz',
    hash: 'sha256:b88bc2410c831c3d350eeaf08b82340268d712e1622fb775307647d6286b3de0',
  },
  binutils: {
    debian: 'binutils/binutils_2.44-3.debian.tar.xz',
    hash: 'sha256:555c856d6fb5a797c2692c24c3083e7b1a76811a470eaab01d90c969c2f92784',
    skip: { [system]: ['129_multiarch_libpath.patch', 'aarch64-libpath.diff'] },
    component: { license: 'GPL-3.0-or-later' },
  },
  bison: {
    debian: 'bison/bison_3.8.2+dfsg-1.debian.tar.xz',
    hash: 'sha256:e878473ddbc8601c1b9b8558fab86950ae6ae5b7c146802d587e284d5e1c9abb',
    component: { bundled: [gnulib] },
  },
  'boost1.83': {
    debian: 'boost1.83/boost1.83_1.83.0-4.2.debian.tar.xz',
    hash: 'sha256:680ce7ee8d1e1215d196d8820cc5d2d423fb8f7731728303e4409c6627df89c2',
    component: { name: 'boost', license: 'BSL-1.0' },
  },
  brotli: {
    debian: 'brotli/brotli_1.1.0-2+deb13u1.debian.tar.xz',
    hash: 'sha256:848994612c6eb5e413d7df0e307ec7661855f5383c8cd10507e890fb7ee809ff',
  },
  busybox: {
    debian: 'busybox/busybox_1.37.0-6.debian.tar.xz',
    hash: 'sha256:10b2cd64b41c26ae134e1cd6135b68575bbe79356c20985f35e32f32a1746c34',
    skip: {
      [system]: ['version.patch', 'temp-deb-installer-hack.patch', 'shell-ash-export-HOME.patch', 'revert-9c143ce5*'],
    },
  },
  byacc: {
    debian: 'byacc/byacc_2.0.20241231-1.debian.tar.xz',
    hash: 'sha256:e705194bf467e5ecb5831f82b554ad1561a8b9262128f900989ea6b0f1305258',
  },
  bzip2: {
    debian: 'bzip2/bzip2_1.0.8-6.debian.tar.bz2',
    hash: 'sha256:648ed0dac9a041ba6951e0cca521628aa39947cefee78139f7b934a5dc502095',
  },
  cadical: {
    debian: 'cadical/cadical_1.7.4-1.debian.tar.xz',
    hash: 'sha256:a0318335ad3ce5a8671cad563c85b167f6736209f7cf9becd71e914a2f26205c',
    unapplied: untried,
    component: { license: 'MIT' },
  },
  cmake: {
    debian: 'cmake/cmake_3.31.6-2.debian.tar.xz',
    hash: 'sha256:ec672b42c986ca2190453fd78dd0a2adf3004d15f8a2b7eb0124345b178963d1',
    component: { bundled: [copy('jsoncpp', 'MIT'), copy('libuv', 'MIT'), copy('rhash', '0BSD')] },
  },
  cmark: {
    debian: 'cmark/cmark_0.30.2-6.debian.tar.xz',
    hash: 'sha256:3b9706eae5c220e5d913431991e65f7ddd850a44b14ee8a139586c3bb04e3d2e',
  },
  curl: {
    debian: 'curl/curl_8.14.1-2+deb13u7.debian.tar.xz',
    hash: 'sha256:e0f627ee2b9ae61078b2835edc25c8b94a0b57e180a1bc72dd8636ef260c370b',
    skip: { [system]: ['ZZZgnutls-build.patch', 'build-Divide-*', '11_omit-directories-from-config.patch'] },
  },
  cxxopts: {
    debian: 'cxxopts/cxxopts_3.3.1-1.debian.tar.xz',
    hash: 'sha256:dfb9638d6a892a4712dcfedc56d0bb9d5c819cfae85f7de6c9d111a332e17c97',
    unapplied: untried,
    release: 14,
    component: { license: 'MIT' },
  },
  diffutils: {
    debian: 'diffutils/diffutils_3.10-4.debian.tar.xz',
    hash: 'sha256:8588b6ffb897ccff46c583e58ef50500b2511eee41949b21e8afa5439712c2c7',
    unapplied: untried,
    epoch: '1:',
    component: { bundled: [gnulib] },
  },
  dos2unix: {
    debian: 'dos2unix/dos2unix_7.5.2-1.debian.tar.xz',
    hash: 'sha256:ae93a115c9fed086f851b02caf9ac3443b2257dde58f813f2283c592272fe793',
  },
  eigen3: {
    debian: 'eigen3/eigen3_3.4.0-5.debian.tar.xz',
    hash: 'sha256:bce0ed717bac704f8871812b9df0b2b9fe13b290acf97b1f617b51a16d4555c6',
    component: { name: 'eigen', license: 'MPL-2.0' },
  },
  expat: {
    debian: 'expat/expat_2.9.0-1~deb13u1.debian.tar.xz',
    hash: 'sha256:0c1575a3dc3d039f9e6751821efcdfd5246e04c6af4939defa01226d94541fba',
  },
  f2c: {
    debian: 'f2c/f2c_20240504-1.debian.tar.xz',
    hash: 'sha256:9a92c53f2ee64277d1c56643081b016f609a6d5807fcde20c05840ef912f0dc6',
  },
  figlet: {
    debian: 'figlet/figlet_2.2.5-3.debian.tar.xz',
    hash: 'sha256:38fe48441d93a8c379c73be792d9395f3e6a45c4841783832c7d4f068545e6fb',
  },
  file: {
    debian: 'file/file_5.46-5.debian.tar.xz',
    hash: 'sha256:a74bd66a0351f15050fdc33d89b857d4761ba2041742f94e024a35685c43bb8c',
    skip: { [system]: ['local.*'] },
  },
  findutils: {
    debian: 'findutils/findutils_4.10.0-3.debian.tar.xz',
    hash: 'sha256:7d19668508523a6fcfb7731f5646305a8b1a00a3105ee3f0a5f167adf93a8a46',
    component: { bundled: [gnulib] },
  },
  flac: {
    debian: 'flac/flac_1.5.0+ds-2.debian.tar.xz',
    hash: 'sha256:80abb6595955cb3b590cc64d8037c0a7eba777726a23b5664d06bb1fd870fd51',
  },
  flex: {
    debian: 'flex/flex_2.6.4-8.2.diff.gz',
    hash: 'sha256:c2ee0c631289f8a4f945a4c62ac05b7fe4abee9c72be1ab5604b9cc44a3d8678',
  },
  flite: {
    debian: 'flite/flite_2.2-7.debian.tar.xz',
    hash: 'sha256:aebf7dcf8fa6600c96e0aa4bb853df8eb09d3756303f3400f9f7e9e190106f7e',
  },
  'fpga-icestorm': {
    debian: 'fpga-icestorm/fpga-icestorm_0~20250207git7fbf8c0+dfsg1-1.debian.tar.xz',
    hash: 'sha256:dadaaa7a4e93b02afe251e832447523151f583fd09ba1aac1021d5f4f46ffb6b',
    component: { name: 'icestorm' },
  },
  freetype: {
    debian: 'freetype/freetype_2.13.3+dfsg-1+deb13u2.debian.tar.xz',
    hash: 'sha256:846873ce93625cb3d21ce7d7714e95dbb10dbac3f5ef3b3173994a10f751f642',
    skip: { 'it changes how text is drawn': ['ftoption.patch'] },
    forOtherArchives: ['no-web-fonts.patch', 'hide-donations-information.patch'],
  },
  fribidi: {
    debian: 'fribidi/fribidi_1.0.16-1.debian.tar.xz',
    hash: 'sha256:8d1cd7177a436b25ca8153e3dd2b9fb6da411a2c3cb0105eaadf4e42b777da6f',
  },
  'gcc-14': {
    debian: 'gcc-14/gcc-14_14.2.0-19.debian.tar.xz',
    hash: 'sha256:31cbab4bafa48aa1c540497bd8098cbcf98e673778f927651ed944709f687781',
    unapplied: "a Makefile chooses them for each of Debian's processors",
    component: { name: 'gcc' },
  },
  gifsicle: {
    debian: 'gifsicle/gifsicle_1.96-1.debian.tar.xz',
    hash: 'sha256:419b095b93c3b96e963894a2f9e500acc63a99165b4c9915a18c5ac2176644ca',
  },
  gmp: {
    debian: 'gmp/gmp_6.3.0+dfsg-3.debian.tar.xz',
    hash: 'sha256:1d890bbe25dd649d2ddba1926483176520e50f22115a00566f250b613b8c20ad',
  },
  'golang-1.24': {
    debian: 'golang-1.24/golang-1.24_1.24.4-1.debian.tar.xz',
    hash: 'sha256:b613c9f5f2a4179ea618854e4310422231f115bab97cc5c18707a720d612da32',
    component: {
      local go = self,
      name: 'go',
      license: 'BSD-3-Clause',
      bundled: [{ name: 'go-stdlib', license: go.license, purl: 'pkg:golang/stdlib@' + go.version }],
      gaps+: ["Debian 13 does not apply the fixes of Go's later releases"],
    },
  },
  gperf: {
    debian: 'gperf/gperf_3.2.1-1.debian.tar.xz',
    hash: 'sha256:6b9640dbfabe67dc68f5b754e686af35432d8e6087377a6b6eccae4a200bc762',
  },
  graphviz: {
    debian: 'graphviz/graphviz_2.42.4-3.debian.tar.xz',
    hash: 'sha256:2416f1fc32aca3b3a74f5e178a2ed61ac7025d3c763aa382305077d63d7029db',
  },
  grep: {
    debian: 'grep/grep_3.11-4.debian.tar.xz',
    hash: 'sha256:f10394b7589c58ca7de4b580692b1b59431f898cb2068e86222c174e093fdf49',
    skip: { 'it hides warnings that the release prints': ['1019724-handle-backslash-warning.patch'] },
    component: { bundled: [gnulib] },
  },
  gzip: {
    debian: 'gzip/gzip_1.13-1+deb13u1.debian.tar.xz',
    hash: 'sha256:ffc69d13290009f42dbb4d10a34839350eff3fdaf4be1fda03d10b238ba2f77d',
    component: { bundled: [gnulib] },
  },
  harfbuzz: {
    debian: 'harfbuzz/harfbuzz_10.2.0-1+deb13u1.debian.tar.xz',
    hash: 'sha256:7694792ba03256931cbd068b9100d5bcca1d63496434af3c30b56babddd01d90',
  },
  imagemagick: {
    debian: 'imagemagick/imagemagick_7.1.1.43+dfsg1-1+deb13u16.debian.tar.xz',
    hash: 'sha256:d405908485aa1650fd0ac36fb5dd8d36b6b5748f1027602f5e8265031d5f240c',
  },
  iverilog: {
    debian: 'iverilog/iverilog_12.0-2.debian.tar.xz',
    hash: 'sha256:9d79cfac3315268368a9ad4478bd38bb17ccfc3a8205e7e6e8d6a9598136394d',
  },
  jbig2dec: {
    debian: 'jbig2dec/jbig2dec_0.20-1+deb13u1.debian.tar.xz',
    hash: 'sha256:130b542458b21b5c54f98aeb79ce58c0e793fd0c3fe10745df9046b49704bba6',
    component: { license: 'AGPL-3.0-or-later' },
  },
  lame: {
    debian: 'lame/lame_3.100-6.debian.tar.xz',
    hash: 'sha256:35c6af528d139737c8beede450ad99fe0c1f1764455d23321038b5c4a2b4574c',
  },
  lapack: {
    debian: 'lapack/lapack_3.12.1-6.debian.tar.xz',
    hash: 'sha256:2d9f26479f5d511f8e20632172a87b04e97e1ac06d0c0c0dbfb3356bb43cf575',
  },
  lcms2: {
    debian: 'lcms2/lcms2_2.16-2+deb13u2.debian.tar.xz',
    hash: 'sha256:bb72de5dc4164e1023a6d124c57789b6abee866d3b76c878d0771b86fb720de9',
  },
  less: {
    debian: 'less/less_668-1.debian.tar.xz',
    hash: 'sha256:83e659f43c11ee8591685744cd71e6b99e8cb430224649ac98557068d881e4ce',
  },
  libarchive: {
    debian: 'libarchive/libarchive_3.7.4-4+deb13u1.debian.tar.xz',
    hash: 'sha256:72da9703b642c6c9bc0432704f1ad14919c57f743336396b5f8aefaf9bf79874',
  },
  libgit2: {
    debian: 'libgit2/libgit2_1.9.0+ds-2+deb13u1.debian.tar.xz',
    hash: 'sha256:009e775c3a2ba1c8128546c339e71df84f241f178919e006be1a6e1a37100941',
    component: { bundled: [copy('sha1collisiondetection', 'MIT'), copy('xdiff', 'LGPL-2.1-or-later')] },
  },
  'libjpeg-turbo': {
    debian: 'libjpeg-turbo/libjpeg-turbo_2.1.5-4.debian.tar.xz',
    hash: 'sha256:739e7dc22904dccdc5ab105de57a6e4c1515c0e841e68226e6410ff4976e0e91',
  },
  'libpng1.6': {
    debian: 'libpng1.6/libpng1.6_1.6.48-1+deb13u6.debian.tar.xz',
    hash: 'sha256:26a8f1c2bed971ad68d3549b7cd9b517e8f2ed2f23f75a7ac348452e25c87133',
    component: { name: 'libpng' },
  },
  libtool: {
    debian: 'libtool/libtool_2.5.4-4.debian.tar.xz',
    hash: 'sha256:93e8e286db1322a4f17e3120654ec2664a721e6684c017cb37d471daeb380f8e',
  },
  libwebp: {
    debian: 'libwebp/libwebp_1.5.0-0.1.debian.tar.xz',
    hash: 'sha256:0dc0e727dc5f5e04ddd41b482f964626e92658099981b57ddd156b530ae01826',
  },
  libxml2: {
    debian: 'libxml2/libxml2_2.12.7+dfsg+really2.9.14-2.1+deb13u3.debian.tar.xz',
    hash: 'sha256:3b6d265f482d6a8fbe3c056d2006fb3b563b4a838f7258b388ac5f0b29206921',
  },
  libxslt: {
    debian: 'libxslt/libxslt_1.1.35-1.2+deb13u3.debian.tar.xz',
    hash: 'sha256:6a51679fd4ccf179d5018cea8c50681248b595c2e3911d9b2f38b07ac79e7deb',
  },
  libyaml: {
    debian: 'libyaml/libyaml_0.2.5-2.debian.tar.xz',
    hash: 'sha256:3bdf4ab4a530c66358e44129e0f96183a13fcfef4355a41df296b1c5e0cf63d8',
    component: { license: 'MIT' },
  },
  libzstd: {
    debian: 'libzstd/libzstd_1.5.7+dfsg-1+deb13u1.debian.tar.xz',
    hash: 'sha256:adc44c628b74a7a4eff4fbed4681e8fdc8ffe8e4bc31aa9ea6a41a07a2281d23',
    component: { name: 'zstd', bundled: [copy('xxhash', 'BSD-2-Clause')] },
  },
  'llvm-toolchain-22': {
    debian: 'llvm-toolchain-22/llvm-toolchain-22_22.1.8-1~deb13u5.debian.tar.xz',
    hash: 'sha256:42f6bc9fdf0c6871561ea90887dfb543077d3a526d4712302956c4c92c1883a5',
    unapplied: untried,
    component: { name: 'llvm' },
  },
  lz4: {
    debian: 'lz4/lz4_1.10.0-4.debian.tar.xz',
    hash: 'sha256:8d276c3254182c2c9cf319b9a6504cf257c56b441f37d3db8ad97d33d46a0911',
    component: { bundled: [copy('xxhash', 'BSD-2-Clause')] },
  },
  m4: {
    debian: 'm4/m4_1.4.19-8.debian.tar.xz',
    hash: 'sha256:81299879531d9b956b71b4dfe4997325f48309cc154bc23a2e9ef71b2b8ca20f',
    component: { bundled: [gnulib] },
  },
  'make-dfsg': {
    debian: 'make-dfsg/make-dfsg_4.4.1-2.debian.tar.xz',
    hash: 'sha256:c785b80bd83b8294f104da43aee9573ba3e175e2e9a77ac00a49f0a569d6e061',
    skip: { [system]: ['0003-Fix-ordering-*', '0004-Fix-directory-*', '0005-Fix-large-command-*'] },
    component: { name: 'make' },
  },
  mbedtls: {
    debian: 'mbedtls/mbedtls_3.6.7-3.debian.tar.xz',
    hash: 'sha256:87d9007e48fdbc49e207da375b7811b13d23312cd7c412952cc9dc7a19d4c833',
    release: 14,
  },
  mpclib3: {
    debian: 'mpclib3/mpclib3_1.3.1-1.debian.tar.xz',
    hash: 'sha256:25adb496258adacad69c022d712f96fbc465bcef9fd4751829dc351d9ce6a45d',
    component: { name: 'mpc' },
  },
  mpfr4: {
    debian: 'mpfr4/mpfr4_4.2.2-1.debian.tar.xz',
    hash: 'sha256:3e203524cdc516a99ec8a676dd9d21435b5f020e624149d39f4c530393d5a563',
    component: { name: 'mpfr' },
  },
  'muon-meson': {
    debian: 'muon-meson/muon-meson_0.4.0-1.debian.tar.xz',
    hash: 'sha256:2e8230d942163862cce4c6237c62ec5d81bc46cb00be034d3d86543363f293f6',
    component: { name: 'muon', bundled: [copy('samurai', 'MIT')] },
  },
  mupdf: {
    debian: 'mupdf/mupdf_1.25.1+ds1-6+deb13u1.debian.tar.xz',
    hash: 'sha256:9dcaeec03493204b647e3d030874cce55f0f69db95235de2cf1405e5d194eeef',
    skip: { [system]: ['0009-Use-Charis-SIL-*'] },
  },
  musl: {
    debian: 'musl/musl_1.2.5-3.1~deb13u1.debian.tar.xz',
    hash: 'sha256:46fdfb271edc2f035d8d4063ff2e299734409693e781e69e4b77e0a9a495072e',
    component: { license: 'MIT' },
  },
  nano: {
    debian: 'nano/nano_8.4-1+deb13u1.debian.tar.xz',
    hash: 'sha256:5aac3813554a9b8136fa8ce825261298de12cf2c71a5ad5235670411b3c72a5b',
    component: { bundled: [gnulib] },
  },
  nasm: {
    debian: 'nasm/nasm_2.16.03-1.debian.tar.xz',
    hash: 'sha256:5d61caf64e01c6deab5443ab6aac5d0a370f4a5bf1c4b1ac940616545fe83fb5',
  },
  ncurses: {
    debian: 'ncurses/ncurses_6.5+20250216-2.debian.tar.xz',
    hash: 'sha256:546930a8992ae3325d8c38378f290265d969cf6333cfae9648ac6d69e1e8a8a6',
  },
  nextpnr: {
    debian: 'nextpnr/nextpnr_0.7-1.debian.tar.xz',
    hash: 'sha256:82b6fd860b49dc72c93c4e466e7e17cd1e17b5973959aa632cbef5f6aaf72b01',
    component: { bundled: [copy('json11', 'MIT')] },
  },
  'nextpnr-testing': {
    debian: 'nextpnr/nextpnr_0.11.1+dfsg-5.debian.tar.xz',
    hash: 'sha256:aecb40ea4c9c1d2eb2e5aee80b2598b6845b148661a5ad97f22c785976b6a4fa',
    release: 14,
    component: { bundled: [copy('json11', 'MIT')] },
  },
  ngspice: {
    debian: 'ngspice/ngspice_39.3+ds-1.debian.tar.xz',
    hash: 'sha256:c2dbe1e75e2b746226c82d5a3059bd3f61bfab43a8fa788dc0880c8010bcdfa0',
    release: 12,
    component: { gaps+: ['this version is that of Debian 12'] },
  },
  openjpeg2: {
    debian: 'openjpeg2/openjpeg2_2.5.3-2.1~deb13u2.debian.tar.xz',
    hash: 'sha256:a9d861cd8f22249876a589b56ebcceed101a0ea17155258f3d778de13b619441',
    component: { name: 'openjpeg', license: 'BSD-2-Clause' },
  },
  optipng: {
    debian: 'optipng/optipng_0.7.8+ds-1.debian.tar.xz',
    hash: 'sha256:60e2530c9e5f914f4cee86004b9a413941d735fc31faa9fdd286545ade9231b2',
  },
  'original-awk': {
    debian: 'original-awk/original-awk_2025-01-16-1.debian.tar.xz',
    hash: 'sha256:de1fa52a05f2c5b198c1b47da493fab76e723dff70f1e07ddccc3593246afecd',
    component: { name: 'awk' },
  },
  patch: {
    debian: 'patch/patch_2.8-2+deb13u1.debian.tar.xz',
    hash: 'sha256:c52f4a6086db53d8efd31485c7ec71047759a2a7a257da8643410e01ceef6587',
    unapplied: untried,
    component: { bundled: [gnulib] },
  },
  pcre2: {
    debian: 'pcre2/pcre2_10.46-1~deb13u3.diff.gz',
    hash: 'sha256:28734c85365f431a4494c2efe2cdb42ed432673f962e421826f3c3b7aa76c4cf',
  },
  perl: {
    debian: 'perl/perl_5.40.1-6+deb13u1.debian.tar.xz',
    hash: 'sha256:5ee76db601d6f4638433ab9b0f5bd5cfb15b102a79d902ff282e762becb7e724',
    skip: { [system]: ['debian/*'] },
    forOtherArchives: ['fixes/CVE-2025-40909-metaconfig.diff', 'fixes/CVE-2025-40909-metaconfig-reorder.diff'],
  },
  pkgconf: {
    debian: 'pkgconf/pkgconf_1.8.1-4.debian.tar.xz',
    hash: 'sha256:e56c56a5f40eb0d57bebcb79983a755e16cf1e1595a6fec7f02b20bd58baa734',
  },
  poppler: {
    debian: 'poppler/poppler_25.03.0-5+deb13u4.debian.tar.xz',
    hash: 'sha256:2605b5d7e6ce17a307d067048386deedfc41fdac6f75f81ad76050f517fc0de4',
  },
  'poppler-data': {
    debian: 'poppler-data/poppler-data_0.4.12-1.debian.tar.xz',
    hash: 'sha256:14a2c2ab3483e8aca6c9e5950195e32a82ec16f1bb196257b8eea5462a8ec514',
  },
  prjtrellis: {
    debian: 'prjtrellis/prjtrellis_1.4-2.debian.tar.xz',
    hash: 'sha256:b078695c7c699612544058b549770b642f777331cb41949ca27225218c8fbc45',
  },
  'python3.13': {
    debian: 'python3.13/python3.13_3.13.5-2+deb13u5.debian.tar.xz',
    hash: 'sha256:a51f456e654ce2c9b40cc1db8005e5041cdb0b2c3aa96ab0871c49fe95280366',
    skip: {
      [system]: [
        'deb-locations.diff', 'distutils-install-layout.diff', 'sysconfig-debian-schemes.diff', 'tkinter-import.diff',
        'gdbm-import.diff', 'langpack-gettext.diff', 'multiarch.diff', 'ensurepip-disabled.diff',
        'destshared-location.diff', 'stable-abi-multiarch.diff', 'min-*',
      ],
    },
    component: {
      name: 'cpython',
      bundled: [copy('mpdecimal', 'BSD-2-Clause'), copy('hacl-star', 'MIT'), copy('libb2', 'CC0-1.0')],
    },
  },
  qhull: {
    debian: 'qhull/qhull_2020.2-9.debian.tar.xz',
    hash: 'sha256:53687d1b1bce72f19cce8990b4580c0ba2f5d930726dac69a3845a7197a564c5',
    release: 14,
    skip: { [system]: ['0001-debianize-test-failure-msg.patch'] },
  },
  qrencode: {
    debian: 'qrencode/qrencode_4.1.1-2.debian.tar.xz',
    hash: 'sha256:3f97d63aac63706ecbbc8024549161a824d83303a462203e25a1ed7571a309e4',
  },
  raqm: {
    debian: 'raqm/raqm_0.10.2-1.debian.tar.xz',
    hash: 'sha256:a29db11cb3c6eb7d94906b469e2ddf58f453d4fb6ee7a95c41589ff967b51aa0',
  },
  'ruby3.3': {
    debian: 'ruby3.3/ruby3.3_3.3.14-0+deb13u1.debian.tar.xz',
    hash: 'sha256:43368f69c786d5f0ff87302a08052fb86a997baeacd97ec8719d4fa31e8575a9',
    component: { name: 'ruby', bundled: [copy('onigmo', 'BSD-2-Clause')] },
  },
  sed: {
    debian: 'sed/sed_4.9-2+deb13u1.debian.tar.xz',
    hash: 'sha256:9c9aacda91e02802f33fb6a1a6e86f80be1bc67b92a4dae009e78f77e26e130a',
    component: { bundled: [gnulib] },
  },
  tar: {
    debian: 'tar/tar_1.35+dfsg-3.1.debian.tar.xz',
    hash: 'sha256:0d0278034b82ed84dce04a461879b6e1871e4cb416a0ff04d3d35ff05fc30a53',
    component: { bundled: [gnulib] },
  },
  tiff: {
    debian: 'tiff/tiff_4.7.0-3+deb13u3.debian.tar.xz',
    hash: 'sha256:c0cbcb717e20a69964bfa7471cbb0137dd39a451434932972bc7fbcdb86345f8',
  },
  tree: {
    debian: 'tree/tree_2.2.1-1.debian.tar.xz',
    hash: 'sha256:cea317d7c9e7a748ea759a5bc9e2c485b5f010bfc88fe606024626b68b4c6cf6',
  },
  unzip: {
    debian: 'unzip/unzip_6.0-29+deb13u1.debian.tar.xz',
    hash: 'sha256:32716adbdf903ee4e7e28f8c9884fc3459b22b2214e0ff4cefc0ab9839f43481',
  },
  'wasi-libc': {
    debian: 'wasi-libc/wasi-libc_0.0~git20260423.161b319-2.debian.tar.xz',
    hash: 'sha256:97e9f36241e1a34d19cdc041227ad868bc5518ef058abec89aa1cb0fdb80e8df',
    unapplied: untried,
    release: 14,
    component: { license: 'MIT AND BSD-2-Clause AND CC0-1.0' },
  },
  webfs: {
    debian: 'webfs/webfs_1.21+ds1-16.debian.tar.xz',
    hash: 'sha256:3aa6d8fe1f6a81c9b9867faa756426cd03ad36f5e025555f7302eb85db46ec4b',
  },
  xxhash: {
    debian: 'xxhash/xxhash_0.8.3-2.debian.tar.xz',
    hash: 'sha256:13824bfb2b2367225dfe3090d0ae050614f1c470a47db7232a2e9d4b2b14ad31',
  },
  yosys: {
    debian: 'yosys/yosys_0.66-1.debian.tar.xz',
    hash: 'sha256:4377bdfd1de691eba2af525531879ddc9d8e6bc3adb5ea57b8db09425f81694d',
    release: 14,
    skip: {
      [system]: ['0017-Support-plugin-*', '0027-Use-system-libcxxopts.patch'],
      'it removes copies of libraries, or a date, from a further archive': ['abc/*'],
    },
    component: { bundled: [copy('abc', 'MIT-Modern-Variant'), copy('json11', 'MIT'), copy('minisat', 'MIT')] },
  },
  zip: {
    debian: 'zip/zip_3.0-15+deb13u1.debian.tar.xz',
    hash: 'sha256:c0e284982dcfd6078aa02086dfc786e4f2a5df02ed3a94c6db73cf6c46849136',
  },
  zlib: {
    debian: 'zlib/zlib_1.3.dfsg+really1.3.1-1+deb13u1.debian.tar.xz',
    hash: 'sha256:4e99de80447700cf16ecf8ed3e77fabb39f085a5fffc66713466ccf07397cc04',
  },
}
