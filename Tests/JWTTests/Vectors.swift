/// Made with Python's `cryptography`. All tokens have the claims {"iss":"i","aud":"a","sub":"s","exp":2000}.
enum Vectors {
    static let keys: String = """
        {"keys":[{"kty":"RSA","n":"vXGsWnxfZ3mJHuHtEPGkf8nCmPHzSQ1PSJzdguksnwrY_wFEpKEho9Qb83sZM-svvduISwPEt\
        WjJhEn8rslxkBp2NzDHsfBPPXofR_nKs1z6J0my_CgywS7aRwuEs81pHoTlLirrhqLXBLY-_u_lv0pOjCxJRcn1CE6-s3DDi3Ded\
        roamElyIzfm9Rp5lPi9O0YBVJkp39a0E9j-B7RaaGrITaQq2F_L26df6sxAm7W-4HeaqUJFZYmOykkptN7HRhitdxjCvNtvT1g50\
        qmks8Kk_r6nQxoCdH2vLOZdfJZ-s7g3HpjD5e5EfLW99_eVM12IZYfOBpiw5uW0x5NDow","e":"AQAB"},{"kty":"RSA","n":\
        "yJyVJmYAamPkUP3iz1vM6cjcU6cZ33yC2oyQpIpZYQZIYE-Vo3LmFu0YERaOcSq9Bvx6vEFF6eQc0xGnoCD76WwttKX_n22G35Y\
        DMLnjfgwoyk1wMJkazrj-9OSC6Qf8D0j8HlOkvxGdZ8yqwEe_9QFd5YFEzMVeIOGKWc02usE","e":"AQAB"},{"kty":"OKP","\
        crv":"Ed25519","x":"jikQHrivJ2CXKuj-jOupOM__QPDMn_WCzJpT5S0PuqM"},{"kty":"EC","crv":"P-256","x":"pSr\
        iI_FpjCdJdgByzKPNuwhLMiMPOdRYKd0xxh1GZIc","y":"q3YZ_5Sxw_ySRgOGstb8RALxJFilgZ4heUTCZ4lFDTk"},{"kty":\
        "EC","crv":"P-384","x":"f3rP0vWf2JnXwLPS720WA_2bYm6MS_xavwrAeWVc3U_i1e4apRQqhelqYrUxKAsj","y":"33x2B\
        KOdghX3mP7baF593QLLGLFOLC5-s8HEUYZbkRzKoOC4EDLvzKfvlb3UY2pB"},{"kty":"EC","crv":"P-521","x":"ACTMQlo\
        V1VJqiPyxyjOk18B6uXD7WxpdevgWuE-pMgSzM4bmY2lmeLnFh5P-dvLqwnK-wnrohQkY6zoxDoFaAMbl","y":"AbQrB9Hqle3e\
        CbHDXy3w1dEJWdBaWu3vmhl_MQxqLPBjTbEGK8RKXdHm0Y2lBkS7VbYyJzk_5-X_JMpSazmKNV8Q"}]}
        """
    /// The key of the first token.
    static let pem: String = """
        -----BEGIN PUBLIC KEY-----
        MCowBQYDK2VwAyEAjikQHrivJ2CXKuj+jOupOM//QPDMn/WCzJpT5S0PuqM=
        -----END PUBLIC KEY-----
        """
    /// One for each algorithm.
    static let tokens: [Substring] = """
        eyJhbGciOiJFZERTQSJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.Lz43BVhxWi_B_dRb540Gft\
        AzA1DFwR3YV3lq6Gl6KFXbll3H72W32-4h0V3s7zb20DR6IGbEXvhj08hdH0UgDg
        eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.sAYq1YxlKFNsmvWpSMmi9U\
        MLxyCzy4ATpbaf4eUIO9_y9F3l_R7Z6LRITk5PAYMncz50gE8KVqlHufQLq1t6UqvFhfS6MX7DTkVQHLFQ6ORjbew-78Y6bYEQ2t\
        uC_b_0bmArJ3uFMcGJq2t9rkKGvizDZgL26SCYrtX6DdIaCPMjQc_DYaLTOOEhBkE_4bQr6tTw7swnRllD3UTqMBmT9MFXQOVYWe\
        CNCZ2RBis49KEyi0YZ3QeDrcnIH3BVRuOw0EkFVnApLPut1cCdOR0Rk8Tpk51IFR0EqknIVu6TqpuX42lZWpJvSsNTWiOLrmCpAT\
        LZW5ODLvg6WvjpFyU2kw
        eyJhbGciOiJQUzI1NiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.XhaAlY6GX7TNZReP8TNsXj\
        -ML4IOoYknewyt_phLNdTMmx3fJ_qaxorE5dwbQ2S8wGn5bNPwNJkwDtC8YXM7ynFK4XlmlAwMrt3T6uApLlKJYNSfU2t0FF6TCb\
        qE7yBXXq-EFxyPbPjN4HqC0LG2E9IqncIPAt_ed3zI2MJypQZhdFRL2GeSFCO-hJETwBMhXVteDJruq92wpBt-7mOvvbzLr6j9Xl\
        V-M_-sGDB8gSWAO1X7ypzhJNbTGgT_OY1TIyHiAaM77fVwVSgS_zysBZqISaG2e0lwJGuWcU49eZKVFL_MdKxWeeGc0KLTDr9PGm\
        LUueipiV4-XJWeqRAXdQ
        eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.N39cvS-H5MxMxaKdy3yO9e\
        jWEcUYI7RAQxaV9G3nKQBpH8JoIL3G_7iSJ3Vh6Q9ZNckKRXSGqA3rnXhdv7CWkA
        eyJhbGciOiJSUzM4NCJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.j18B4TxrI-1U2ndW9Glj_k\
        Qq_cdW6lmcLfPHuTVnWT8A8graMXPRQVBs8tdALNNjRDEVVSTQ3wJwfD2zxi1F5iO9e_PtN0cjzW96eOq2JxTVx6F-0gFicIgqx4\
        vKb4X6flQ0oqnQfyX34VbotBTdh-61MV9lBzy-a82rqKf-3GKKZTsakIIs-GWDztNVF54IqeLDUbYA2CKjtpwkOD9FJo1zph5T0W\
        GSJcw2EwKsKQzNK4k23j6aM4Vj7tj20aOhgOFnhYPp0v4UaeoEGnMHWLG5h62KneXDZ9nvdHgJz80E1pyD2rEUUNnVkbLf1B9GqF\
        fjrBBapwh8daNp6rL2Mg
        eyJhbGciOiJQUzM4NCJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.cr0B3BHLsFotpRR57Hk5B_\
        Rl9gAINETWLB4zadBwfR87MJhEEBL17KtYIFul-nw3B6b3YmTfc8_b4xIwqYS8RQUUCiNcJb7FMiTdnVplpDiztx18yirBHCzC1f\
        1vATPfm2vLg2RuJEI8gCEX81kXVx4Hdp5XMj6NNVmer8t1IP0n4sPUePxWpMv6bqkvCPJLok6IDU6vOWx3vW0VL2KsAFPXS-MpyU\
        XHKN4TsY2p_PlgdZrz7ek03xj0PSfuve-v-Ob6sxW61MIdzAAyEHBm-WJgr76wUrCB6k8OWGPPL1XeJ19CV4hqw9s-i6uZtK97LQ\
        czShCoMrl7_Buf338dMg
        eyJhbGciOiJFUzM4NCJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.Omm8XrLRuuXbrQYRmdsgd-\
        DAdnwGso-17LNo7JgEVYEgDLFG8vCdgQMVo7g1nt6rGnssdbt4iRfQGZKgUJQUGz22RowwF1QDQXgsBJ42Zxadk6d6silvsNZsra\
        w5TwtH
        eyJhbGciOiJSUzUxMiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.R6b2-xLySWoLmosGll23BC\
        Y0JaqWpf5szDvcZbd9ZHUuwST7zTxmywcUwCj3c_-HwPVt4Uv7pnwg7xdxj-WVk5FEzDVsgKSiHhS110EKVoUMFgINgOexGfE2Zv\
        0DK3r3E5VAdqreIQDz4_Hfr54Up-ObgBOOE235D0UjAPO3UzGwfS-hPAXwPGQGhAxrt3BW-9xYoHhB7wfLIXjTINtM9SjCrBe1hJ\
        LcyvwPWzcbats7mAwWM14-7whULBdc7bNdh61jTBuvVIFMRvUaY68PwOkExGT_qfVTmP8IiL2vyq64N_3WRiTazGavtLEZcPS3uM\
        PDwlEE3fDBuZMnQKoUCg
        eyJhbGciOiJQUzUxMiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.GzEDBHitbiO6hKIdc82EuJ\
        5OdfwB6Tv78jR40mlE5o8tJ-NNE5j35SRGaMAis42M7fXstt_VJi6mS9cARnEYvC4A2YaS-U2cZ3y2hAOXJ_rQMYFOW0-je1J3wv\
        eLZ2CgUnh1UA0h-Pn_RluMx11YMnBJ8uclxMYGylJCiaGHiShHu6qb0K0hKNHAV_IvTvvT0Y5Kd3X-Diyd-Nhc5yI_scPPbqIV5U\
        oR589TRtTjnV9Us_TD95pvtGsOuZQNRlqLemItXnQLjJ29n-qY4MOITFHvAgFBzN7juEloVkce2tHokFtZPVkz_GVfiKe9TqXiTo\
        141IWw9NSYdYQ0vagw_w
        eyJhbGciOiJFUzUxMiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.AWq8jynCdhgH--ENtvuAra\
        3dLfwJzJayhqqmUVKBgta3XqaIXQK20wyOMqx9G_ZgAIaQB9UbyAmNXuzot5ycQfxSAD2VrR76ldbp04N1cZUUh1Kl547cKIzL72\
        32loNRvQnFWSCARmGclZFybTkim2UVbdlTMuP1P-r7CKLy0IpWGLS1
        """.split(separator: "\n")
    /// Signed with the RSA key of 1,024 bits.
    static let weakToken: String = """
        eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJpIiwiYXVkIjoiYSIsInN1YiI6InMiLCJleHAiOjIwMDB9.MZUTejm_bLqILfmFR1lL6g\
        iAB1C8zwNlPZedx7cRrHunorLS9JuLVa_8BxQKX2Ktnz5CkjGC1Q8rTKzNyGjnN9muwuUifvvA_ZeCBjfJ3KhIyRQG3eHl2Zihfo\
        deWApqq8WRRh5CnLvNCDVw_8d90iEdAh0rLX8-8F_BdZe-K5U
        """
}
