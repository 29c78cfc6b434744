/// The transcripts that `ActionEncodingTests` expects. Each step has a line with the command's name, its
/// space requirement, its estimated size and the digest of its mutants, followed by the bytes of the command
/// (`>`) and of its outcome (`<`).
enum GoldenTranscripts {
    static let leases = """
        grant: space, 397 bytes, mutants 9638d3d7884d417c
        > 020101014c904e020e016e016d
        < 070201014c01014c904e020e016e016d010180897a00
        grant again: space, 397 bytes, mutants 9638d3d7884d417c
        > 020101014c904e020e016e016d
        < 080802014c
        grant without id: space, 392 bytes, mutants 8df97bd6e1d930d8
        > 0201000201000000
        < 070201036c2d32000201000000030180897a00
        renew: free, 389 bytes, mutants cc87514fb74062f7
        > 0202014c00
        < 070202014c01014c904e020e016e016d040180897a00
        renew with ttl: free, 389 bytes, mutants e9ce41765f4ee9bd
        > 0202014c12
        < 070202014c01014c12020e016e016d050180897a00
        revoke: free, 388 bytes, mutants f179d676354a48a3
        > 0203014c
        < 070203000001
        revoke again: free, 388 bytes, mutants f179d676354a48a3
        > 0203014c
        < 080801014c
        """

    static let locks = """
        acquire: space, 400 bytes, mutants 41e017421c7fd9e
        > 0a0101016b01610201000000e0d40300
        < 070a0101016b030161020100036c2d3100e0d40301000000020180897a0180897a0100
        acquire held: space, 400 bytes, mutants fa7643c003f4a0c6
        > 0a0101016b01620101000000e0d40300
        < 08080a0101016b0101016b030161020100036c2d3100e0d40301000000020180897a0180897a01000100
        acquire and wait: space, 400 bytes, mutants 71e13b8b693e3372
        > 0a0101016b01620101000000e0d40364
        < 070a0201
        acquire without lease: space, 401 bytes, mutants 112c6b37f4a1bc0b
        > 0a0101016b000101000001014ce0d40300
        < 080801014c
        renew: free, 390 bytes, mutants c4c4b5160c2852cc
        > 0a0301016b03
        < 070a0501016b030161020100036c2d3100e0d40301000000060180897a0180897a0100
        release: free, 390 bytes, mutants 5affa8761e24cfbe
        > 0a0201016b03
        < 070a0401
        renew released: free, 390 bytes, mutants c4c4b5160c2852cc
        > 0a0301016b03
        < 08080a0201016b03
        break: free, 389 bytes, mutants f0f9765a60345adb
        > 0a0601016b
        < 070a080100
        campaign: space, 401 bytes, mutants 65d894d5e008fffe
        > 0a010201650163010103017600e0d40300
        < 070a010201650c016301010176036c2d6100e0d403010000000b0180897a0180897a0100
        proclaim: reserve, 392 bytes, mutants 808db141097401de
        > 0a040201650c0177
        < 070a060201650c016301010177036c2d6100e0d403010000000b0180897a0180897a0100
        put semaphore: space, 389 bytes, mutants 590224b0f2cfab49
        > 0a05017303
        < 070a07030001
        acquire too many: space, 399 bytes, mutants fe76f4ce66437c30
        > 0a01030173000104000000e0d40300
        < 08080a050301730403
        """

    static let tasks = """
        register: reserve, 396 bytes, mutants 5a31d5a08052468e
        > 08090177880e090201780179
        < 0708080177036c2d3109020178017980897a01
        add: space, 405 bytes, mutants bf6699dc7bc69f0c
        > 080101610201020101780201000003e0d403010164
        < 070801030201
        add again: space, 405 bytes, mutants bf6699dc7bc69f0c
        > 080101610201020101780201000003e0d403010164
        < 070801030200
        add many: space, 444 bytes, mutants 239e33523c079ec8
        > 081404016200000001000003e0d4030000016200000001000003e0d4030000016200000001000003e0d4030000016200
        > 000001000003e0d403000100
        < 07081404050201060201070201080101
        claim: reserve, 394 bytes, mutants 8c4b0ca1ad020ef0
        > 08020177020161016204
        < 0708020403016102010201030ae0dd7de0d4030501620001030ce0dd7de0d4030601620001030ee0dd7de0d403070162
        < 00010310e0dd7de0d403
        heartbeat: free, 388 bytes, mutants 8155920768e366ee
        > 0803030a
        < 07080303e0dd7d
        progress: reserve, 390 bytes, mutants 9c15fb9da47b807
        > 0804030a0103
        < 07080303e0dd7d
        complete: reserve, 390 bytes, mutants 72a00cbf56d81643
        > 0805030a0104
        < 07080403
        heartbeat too late: free, 388 bytes, mutants 8155920768e366ee
        > 0803030a
        < 08080802030a
        fail: reserve, 391 bytes, mutants 5d389fb487ba5b73
        > 0806050c010500
        < 0708050501d00f
        release: free, 388 bytes, mutants 2dd8735785c0f519
        > 0807060e
        < 07080606
        cancel: free, 387 bytes, mutants e4387f45359e0613
        > 080806
        < 07080706
        cancel completed: free, 387 bytes, mutants e4387f45359e0613
        > 080803
        < 080808030304
        remove worker: free, 388 bytes, mutants 71fe566f1f9bb87
        > 080a0177
        < 070809017701
        put schedule: space, 435 bytes, mutants 8aa21daf86d8cb59
        > 081501730b2a2f35202a202a202a202aa188c29084a18842ffffff07feffffff0ffe3f7f00016200000001000003e0d4
        > 030001
        < 07081501730b2a2f35202a202a202a202aa188c29084a18842ffffff07feffffff0ffe3f7f00016200000001000003e0
        < d403000180be9201000001
        delete schedule: free, 388 bytes, mutants f0bf54f89503eb73
        > 08160173
        < 0708160173
        delete schedule again: free, 388 bytes, mutants f0bf54f89503eb73
        > 08160173
        < 080808140173
        """

    static let jobs = """
        begin: space, 403 bytes, mutants 91605dec58e15816
        > 0d0102030101010201030803e0d403a09c0103
        < 070d010103
        claim: reserve, 389 bytes, mutants c08dd755aa87214d
        > 0d02010177
        < 070d0201010002010102000300e0dd7de0d403
        claim: reserve, 389 bytes, mutants c08dd755aa87214d
        > 0d02010177
        < 070d0201010102010205000300e0dd7de0d403
        claim: reserve, 389 bytes, mutants c08dd755aa87214d
        > 0d02010177
        < 070d0201010202010307000300e0dd7de0d403
        claim nothing: reserve, 389 bytes, mutants c08dd755aa87214d
        > 0d02010177
        < 070d0200
        heartbeat: free, 389 bytes, mutants 28659b1270485468
        > 0d03010002
        < 070d030100e0dd7d
        complete: reserve, 392 bytes, mutants 8bee5fafba8f111e
        > 0d04010002010131
        < 070d040100
        fail: free, 392 bytes, mutants 6745ec096b599b80
        > 0d05010105010500
        < 070d05010102
        release: free, 389 bytes, mutants 42570abf71f0724
        > 0d06010207
        < 070d060102
        release again: free, 389 bytes, mutants 42570abf71f0724
        > 0d06010207
        < 08080d03010207
        cancel: free, 387 bytes, mutants 7c34cf8cc1df3bf4
        > 0d0701
        < 070d0701
        """

    static let participants = """
        register: reserve, 393 bytes, mutants 603d483aba55f048
        > 0b010170026e310112
        < 070b010170036c2d31026e3180897a036c2d3100120100017000020180897a0101
        send: space, 772 bytes, mutants a47bd4b2dcb8306b
        > 0b0302017000017100017301630101c00c0102
        < 070b0302010302
        acknowledge: free, 393 bytes, mutants bb747759f6d39742
        > 0b0401700401020304
        < 070b0401
        remove: free, 388 bytes, mutants 2be2d1e0abe83b20
        > 0b020170
        < 070b020170
        send to nobody: space, 772 bytes, mutants a47bd4b2dcb8306b
        > 0b0302017000017100017301630101c00c0102
        < 08080b010170
        """
}
